package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** Properties above 32767 bytes are rejected with MESSAGE_ILLEGAL. */
public final class TooManyPropertiesRejected implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        producer.setRetryTimesWhenSendFailed(0);
        Message message = new Message(topic, Kit.bytes("body"));
        message.putUserProperty("long", "x".repeat(33_000));
        String remark = Check.rejected("a property of 33000 characters", 13, () -> producer.send(message));
        kit.note("remark: %s", remark);
        kit.send(producer, topic, "a", "afterwards");
        kit.checkStored(topic, 1);
    }
}
