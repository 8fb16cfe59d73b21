package ledgermq.interop.failover;

import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** kill -9 of the leader, with default clients, which query routes every 30 s. */
public final class KillLeader implements Scenario {
    @Override
    public int limitSeconds() {
        return 360;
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
        Kill.run(kit, 30_000);
    }
}
