package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** Resetting an offline group moves its committed offsets. */
public final class ResetOffsetOffline implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        String group = kit.fresh("g");
        var producer = kit.producer();
        kit.sendAll(producer, topic, "a", Kit.keys("old", 0, 20));
        Thread.sleep(1500);
        long middle = System.currentTimeMillis();
        Thread.sleep(500);
        kit.sendAll(producer, topic, "a", Kit.keys("new", 0, 10));
        kit.checkStored(topic, 30);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.await(30, 30);
        Check.eventually("committed offsets of 30", 60, () -> kit.committed(group, topic) == 30);
        consumer.shutdown();
        var rolled = kit.admin().resetOffsetByTimestampOld(group, topic, middle, true);
        Check.equal("queues rolled back", 2, rolled.size());
        Check.equal("committed then", 20, kit.committed(group, topic));
        Inbox later = new Inbox();
        var again = kit.consumer(group);
        again.subscribe(topic, "*");
        again.registerMessageListener(later.concurrent("c"));
        again.start();
        later.awaitExactlyOnce(Kit.keys("new", 0, 10), 30);
    }
}
