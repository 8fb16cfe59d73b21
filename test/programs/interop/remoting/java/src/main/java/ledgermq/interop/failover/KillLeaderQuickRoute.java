package ledgermq.interop.failover;

import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** kill -9 of the leader with clients that query routes every 500 ms: the gap is then the servers'. */
public final class KillLeaderQuickRoute implements Scenario {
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
        Kill.run(kit, 500);
    }
}
