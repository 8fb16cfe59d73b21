package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The cleanup commands respond, and remove nothing that is in use. */
public final class Housekeeping implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 10));
        Check.that(kit.admin().cleanUnusedTopic(kit.options.cluster), "cleanUnusedTopic to say true");
        Check.that(kit.admin().cleanExpiredConsumerQueue(kit.options.cluster), "cleanExpiredConsumerQueue to say true");
        kit.checkStored(topic, 10);
        Check.equal("messages read afterwards", 10, kit.readAll(topic).size());
    }
}
