package ledgermq.interop.guarantees;

import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.stream.Collectors;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import ledgermq.interop.failover.Steady;
import org.apache.rocketmq.common.message.MessageExt;

/** Brokers stopped gracefully and started again one after another, followers first: no send fails, nothing is lost or duplicated. */
public final class RollingRestart implements Scenario {
    @Override
    public int limitSeconds() {
        return 480;
    }

    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public String needs() {
        return "restart";
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        Thread.sleep(15_000);
        Steady steady = new Steady(kit, kit.producer(), topic);
        steady.start();
        Thread.sleep(3000);
        List<String> order = new ArrayList<>(kit.brokers().values());
        order.add(order.remove(0));
        for (String address : order) {
            boolean leads = address.equals(kit.leader());
            int failed = steady.failures.values().stream().mapToInt(n -> n).sum();
            long start = System.currentTimeMillis();
            kit.hook("restart", address);
            Check.eventually("three brokers and a leader after the restart of " + address, 90, () -> kit.brokers().size() == 3 && kit.brokers().get(0L) != null);
            Check.eventually("an response after the restart of " + address, 90, () -> steady.firstAckAfter(System.currentTimeMillis() - 500) >= 0);
            Thread.sleep(5000);
            kit.note("%s (%s) restarted in %d ms, %d failed sends", address, leads ? "leader" : "follower", System.currentTimeMillis() - start,
                steady.failures.values().stream().mapToInt(n -> n).sum() - failed);
        }
        steady.stop();
        steady.failures.forEach((text, times) -> kit.note("failed %d times: %s", times, text));
        kit.note("longest gap between two responses: %d ms, %d responses", steady.longestGap(), steady.acks.size());
        steady.checkOrder();
        List<String> keys = kit.readAll(topic).stream().map(MessageExt::getKeys).collect(Collectors.toList());
        steady.checkNothingMissing("is stored", keys);
        Check.equal("failed sends", 0, steady.failures.values().stream().mapToInt(n -> n).sum());
        Check.equal("messages stored twice", 0, keys.size() - new HashSet<>(keys).size());
    }
}
