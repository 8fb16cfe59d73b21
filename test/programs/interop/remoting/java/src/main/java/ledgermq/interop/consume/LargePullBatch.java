package ledgermq.interop.consume;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** A pull for more messages than the broker allows returns fewer, and loses none. */
public final class LargePullBatch implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        List<String> keys = Kit.keys("k", 0, 2000);
        for (int i = 0; i < 20; i++) {
            List<Message> batch = new ArrayList<>();
            for (String key : keys.subList(i * 100, i * 100 + 100)) {
                batch.add(new Message(topic, "a", key, Kit.bytes("body of " + key)));
            }
            Kit.sent(producer.send(batch));
        }
        kit.checkStored(topic, 2000);
        var found = kit.pull(kit.fresh("g")).pull(new MessageQueue(topic, kit.options.broker, 0), "*", 0, 1000).getMsgFoundList();
        Check.that(found != null, "messages from a pull of 1000");
        Check.equal("messages in one pull of 1000", 32, found.size());
        Inbox inbox = new Inbox();
        List<Integer> sizes = new ArrayList<>();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.setPullBatchSize(1000);
        consumer.setConsumeMessageBatchMaxSize(200);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            synchronized (sizes) {
                sizes.add(messages.size());
            }
            inbox.addAll(messages, "c");
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        inbox.awaitExactlyOnce(keys, 30);
        kit.note("largest list given to the listener: %d", sizes.stream().mapToInt(n -> n).max().getAsInt());
    }
}
