package ledgermq.interop.admin;

import java.util.HashSet;
import java.util.Set;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The cluster shows one broker with three addresses, all different; the leader has id 0. */
public final class ClusterInfo implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        var info = kit.admin().examineBrokerClusterInfo();
        Check.equal("brokers of the cluster", Set.of(kit.options.broker), info.getClusterAddrTable().get(kit.options.cluster));
        var data = info.getBrokerAddrTable().get(kit.options.broker);
        Check.equal("cluster of the broker", kit.options.cluster, data.getCluster());
        Check.equal("broker name", kit.options.broker, data.getBrokerName());
        var addresses = data.getBrokerAddrs();
        Check.equal("addresses", 3, addresses.size());
        Check.equal("different addresses", 3, new HashSet<>(addresses.values()).size());
        Check.that(addresses.containsKey(0L), "a leader with id 0, got ids %s", addresses.keySet());
        addresses.keySet().forEach(id -> Check.between("broker id", 0, 3, id));
        kit.note("ids %s", addresses.keySet());
        for (String address : addresses.values()) {
            String role = kit.admin().getBrokerConfig(address).getProperty("brokerRole");
            boolean leader = address.equals(addresses.get(0L));
            Check.equal("role of " + address, leader ? "SYNC_MASTER" : "SLAVE", role);
        }
    }
}
