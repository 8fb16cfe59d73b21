package ledgermq.interop.guarantees;

import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** Committed consumer offsets survive a failover exactly. RocketMQ's followers lag up to 10 s. */
public final class OffsetsExactAcrossFailover implements Scenario {
    @Override
    public int limitSeconds() {
        return 240;
    }

    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public String needs() {
        return "kill-leader";
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        String group = kit.fresh("g");
        var producer = kit.producer();
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        kit.sendAll(producer, topic, "a", Kit.keys("early", 0, 100));
        inbox.await(100, 30);
        Thread.sleep(15_000);
        List<String> keys = Kit.keys("k", 0, 2000);
        kit.sendAll(producer, topic, "a", keys);
        inbox.await(2100, 30);
        Thread.sleep(500);
        consumer.shutdown();
        Check.equal("committed before the kill", 2100, kit.committed(group, topic));
        String old = kit.leader();
        kit.hook("kill-leader", old);
        try {
            Check.eventually("another leader", 90, () -> kit.brokers().get(0L) != null && !kit.brokers().get(0L).equals(old));
            long[] committed = new long[1];
            Check.eventually("an response from the new leader", 60, () -> (committed[0] = kit.committed(group, topic)) >= 0);
            Check.equal("committed after the kill", 2100, committed[0]);
            Inbox later = new Inbox();
            var again = kit.consumer(group);
            again.subscribe(topic, "*");
            again.registerMessageListener(later.concurrent("c"));
            again.start();
            var fresh = kit.producer();
            fresh.setRetryTimesWhenSendFailed(10);
            List<String> latest = Kit.keys("new", 0, 20);
            kit.sendAll(fresh, topic, "a", latest);
            later.awaitExactlyOnce(latest, 40);
        } finally {
            kit.hook("restore", old);
            Check.eventually("three brokers after the restore", 60, () -> kit.brokers().size() == 3);
        }
    }
}
