package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.Message;

/** The consume queue shows for each message its position, size and tag code. */
public final class QueryConsumeQueue implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        var producer = kit.producer();
        for (int i = 0; i < 5; i++) {
            Kit.sent(producer.send(new Message(topic, "tag" + i, "k" + i, Kit.bytes("x"))));
        }
        kit.checkStored(topic, 5);
        var response = kit.admin().queryConsumeQueue(kit.leader(), topic, 0, 1, 3, null);
        Check.equal("max index", 5, response.getMaxQueueIndex());
        Check.equal("min index", 0, response.getMinQueueIndex());
        Check.equal("units", 3, response.getQueueData().size());
        long physical = -1;
        for (int i = 0; i < 3; i++) {
            var unit = response.getQueueData().get(i);
            Check.equal("tag code", (long) ("tag" + (i + 1)).hashCode(), unit.getTagsCode());
            Check.that(unit.getPhysicOffset() > physical && unit.getPhysicSize() > 0, "rising places, got %d after %d", unit.getPhysicOffset(), physical);
            physical = unit.getPhysicOffset();
        }
    }
}
