package ledgermq.interop.basic;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.LongStream;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** The lite pull consumer with assigned queues seeks, reads from there and commits. */
public final class LitePullAssign implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String group = kit.fresh("g");
        DefaultMQProducer producer = kit.producer();
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 50));
        var consumer = kit.litePull(group);
        consumer.setAutoCommit(false);
        consumer.start();
        Collection<MessageQueue> queues = consumer.fetchMessageQueues(topic);
        Check.equal("queues", 1, queues.size());
        MessageQueue queue = queues.iterator().next();
        consumer.assign(queues);
        for (long from : new long[] {20, 0, 40}) {
            consumer.seek(queue, from);
            List<Long> wanted = LongStream.range(from, 50).boxed().collect(Collectors.toList());
            List<Long> offsets = new ArrayList<>();
            // Messages fetched before the seek may still be returned; after it the queue continues from the new offset.
            Check.eventually("offsets " + from + " to 49 in order after the seek to " + from, 55, () -> {
                for (MessageExt message : consumer.poll(500)) {
                    offsets.add(message.getQueueOffset());
                }
                return offsets.size() >= wanted.size() && offsets.subList(offsets.size() - wanted.size(), offsets.size()).equals(wanted);
            });
        }
        consumer.commitSync();
        Check.eventually("a committed offset of 50", 12, () -> kit.committed(group, topic) == 50);
        Check.equal("committed as the client sees it", 50L, consumer.committed(queue));
        consumer.seekToBegin(queue);
        Check.eventually("the first message after seekToBegin", 55, () -> consumer.poll(500).stream().anyMatch(m -> m.getQueueOffset() == 0));
        consumer.seekToEnd(queue);
        kit.send(producer, topic, "a", "tail");
        Check.eventually("the newest message after seekToEnd", 55, () -> consumer.poll(500).stream().anyMatch(m -> "tail".equals(m.getKeys())));
    }
}
