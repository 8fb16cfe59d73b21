package ledgermq.interop.basic;

import java.util.Set;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** A send to a queue that the topic does not have is rejected. */
public final class QueueIdOutOfRange implements Scenario {
    /** RocketMQ 4 and 5 differ. */
    private static final int SYSTEM_ERROR = 1;
    private static final int INVALID_PARAMETER = 29;

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        var producer = kit.producer();
        String remark = Check.rejected("a send to queue 99", Set.of(SYSTEM_ERROR, INVALID_PARAMETER), () -> producer.send(new Message(topic, Kit.bytes("x")), new MessageQueue(topic, kit.options.broker, 99)));
        kit.note("remark: %s", remark);
    }
}
