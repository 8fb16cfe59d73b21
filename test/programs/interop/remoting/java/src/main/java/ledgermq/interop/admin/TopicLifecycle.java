package ledgermq.interop.admin;

import java.util.Set;
import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** A topic is created, listed, described and deleted; then it is gone from broker and name servers. */
public final class TopicLifecycle implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(5);
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 25));
        kit.checkStored(topic, 25);
        var admin = kit.admin();
        Check.that(admin.fetchAllTopicList().getTopicList().contains(topic), "the topic in the list of all topics");
        Check.that(admin.fetchTopicsByCLuster(kit.options.cluster).getTopicList().contains(topic), "the topic in the cluster's list");
        var route = admin.examineTopicRouteInfo(topic);
        Check.equal("queue entries in the route", 1, route.getQueueDatas().size());
        Check.equal("broker in the route", kit.options.broker, route.getBrokerDatas().get(0).getBrokerName());
        Check.equal("cluster in the route", kit.options.cluster, route.getBrokerDatas().get(0).getCluster());
        Check.equal("leader in the route", kit.leader(), route.getBrokerDatas().get(0).getBrokerAddrs().get(0L));
        var config = admin.examineTopicConfig(kit.leader(), topic);
        Check.equal("read queues", 5, config.getReadQueueNums());
        Check.equal("write queues", 5, config.getWriteQueueNums());
        Check.equal("permission", 6, config.getPerm());
        var table = admin.examineTopicStats(topic).getOffsetTable();
        Check.equal("queues in the status", 5, table.size());
        table.forEach((queue, offset) -> {
            Check.equal("min offset of queue " + queue.getQueueId(), 0, offset.getMinOffset());
            Check.equal("max offset of queue " + queue.getQueueId(), 5, offset.getMaxOffset());
            Check.between("age of the last update", -1000, 60_000, System.currentTimeMillis() - offset.getLastUpdateTimestamp());
        });
        admin.deleteTopicInBroker(Set.of(kit.leader()), topic);
        ClientVersion.deleteRoute(admin, topic, kit.options.cluster);
        String remark = Check.rejected("the route of a deleted topic", 17, () -> admin.examineTopicRouteInfo(topic));
        kit.note("remark: %s", remark);
        Check.that(!admin.getAllTopicConfig(kit.leader(), 5000).getTopicConfigTable().containsKey(topic), "the deleted topic gone from the broker");
    }
}
