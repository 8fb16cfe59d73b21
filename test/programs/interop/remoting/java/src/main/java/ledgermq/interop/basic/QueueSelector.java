package ledgermq.interop.basic;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** A queue selector's choice is kept: one order, one queue, in order. */
public final class QueueSelector implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        for (int i = 0; i < 40; i++) {
            SendResult result = producer.send(new Message(topic, "a", "o" + i % 8, Kit.bytes("" + i)),
                (queues, message, order) -> queues.get((Integer) order % queues.size()), i % 8);
            Check.equal("queue of order " + i % 8, i % 8 % 4, result.getMessageQueue().getQueueId());
        }
        kit.checkStored(topic, 40);
        var consumer = kit.pull(kit.fresh("g"));
        for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
            List<MessageExt> stored = kit.read(consumer, queue, 0, 100);
            Check.equal("messages in queue " + queue.getQueueId(), 10, stored.size());
            int last = -1;
            for (MessageExt message : stored) {
                int n = Integer.parseInt(new String(message.getBody()));
                Check.that(n > last && n % 4 == queue.getQueueId(), "orders of queue %d in order after %d, got %d", queue.getQueueId(), last, n);
                last = n;
            }
        }
    }
}
