package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** A message above the broker's limit is rejected with MESSAGE_ILLEGAL, and the connection lives on. */
public final class TooLargeRejected implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        producer.setMaxMessageSize(16 << 20);
        producer.setSendMsgTimeout(10_000);
        producer.setRetryTimesWhenSendFailed(0);
        String remark = Check.rejected("a body of 5 MiB", 13, () -> producer.send(new Message(topic, Kit.randomBytes(5 << 20))));
        kit.note("remark: %s", remark);
        kit.send(producer, topic, "a", "afterwards");
        kit.checkStored(topic, 1);
    }
}
