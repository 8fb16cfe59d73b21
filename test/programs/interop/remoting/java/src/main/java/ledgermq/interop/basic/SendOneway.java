package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** One-way sends are stored although nobody waits for an response. */
public final class SendOneway implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        kit.send(producer, topic, "a", "first");
        for (int i = 0; i < 100; i++) {
            producer.sendOneway(new Message(topic, "a", "k" + i, Kit.bytes("body " + i)));
        }
        Check.eventually("101 stored messages", 10, () -> kit.stored(topic) == 101);
    }
}
