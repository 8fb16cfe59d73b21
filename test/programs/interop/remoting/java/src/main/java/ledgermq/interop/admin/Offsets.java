package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.MessageQueue;

/** minOffset, maxOffset, earliest store time and the offset at a time agree with what was sent. */
public final class Offsets implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        var producer = kit.producer();
        var admin = kit.admin();
        MessageQueue queue = new MessageQueue(topic, kit.options.broker, 0);
        Check.equal("max offset of an empty queue", 0, admin.maxOffset(queue));
        Check.equal("min offset of an empty queue", 0, admin.minOffset(queue));
        Check.equal("earliest store time of an empty queue", -1, admin.earliestMsgStoreTime(queue));
        Check.equal("offset at the present time in an empty queue", 0, admin.searchOffset(queue, System.currentTimeMillis()));
        long before = System.currentTimeMillis();
        kit.sendAll(producer, topic, "a", Kit.keys("k", 0, 10));
        Thread.sleep(1200);
        long middle = System.currentTimeMillis();
        Thread.sleep(200);
        kit.sendAll(producer, topic, "a", Kit.keys("l", 0, 10));
        kit.checkStored(topic, 20);
        Check.equal("max offset", 20, admin.maxOffset(queue));
        Check.equal("min offset", 0, admin.minOffset(queue));
        Check.between("earliest store time", before - 50, middle, admin.earliestMsgStoreTime(queue));
        Check.equal("offset at the time between", 10, admin.searchOffset(queue, middle));
        Check.equal("offset at a time before all", 0, admin.searchOffset(queue, before - 3_600_000));
        long after = admin.searchOffset(queue, System.currentTimeMillis() + 3_600_000);
        kit.note("offset at a time after all: %d (of 20 messages)", after);
        Check.between("offset at a time after all", 19, 20, after);
    }
}
