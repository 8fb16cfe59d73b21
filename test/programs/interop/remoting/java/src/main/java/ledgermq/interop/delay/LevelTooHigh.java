package ledgermq.interop.delay;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A level above the highest counts as the highest: the message is accepted and not delivered soon. */
public final class LevelTooHigh implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        Message message = new Message(topic, "a", "k", Kit.bytes("x"));
        message.setDelayTimeLevel(99);
        Kit.sent(producer.send(message));
        Thread.sleep(3000);
        Check.equal("messages in the topic after 3 s", 0, kit.stored(topic));
    }
}
