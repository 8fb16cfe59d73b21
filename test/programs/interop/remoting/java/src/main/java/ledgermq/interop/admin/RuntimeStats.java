package ledgermq.interop.admin;

import java.util.Map;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** Each broker reports its runtime state; figures that tools read are there and parse. */
public final class RuntimeStats implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        for (Map.Entry<Long, String> broker : kit.brokers().entrySet()) {
            Map<String, String> table = kit.admin().fetchBrokerRuntimeStats(broker.getValue()).getTable();
            for (String key : new String[] {"brokerVersionDesc", "brokerVersion", "msgPutTotalTodayMorning", "msgPutTotalTodayNow", "msgGetTotalTodayNow", "msgPutTotalYesterdayMorning",
                "putTps", "getTotalTps", "getFoundTps", "getMissTps", "bootTimestamp", "runtime", "commitLogMaxOffset", "commitLogMinOffset", "commitLogDiskRatio",
                "consumeQueueDiskRatio", "sendThreadPoolQueueSize", "sendThreadPoolQueueCapacity", "pullThreadPoolQueueSize", "pageCacheLockTimeMills", "earliestMessageTimeStamp",
                "putMessageAverageSize", "putMessageSizeTotal", "dispatchBehindBytes", "putMessageEntireTimeMax", "commitLogDirCapacity", "dispatchMaxBuffer"}) {
                Check.that(table.containsKey(key) && !table.get(key).isEmpty(), "a value for %s from %s, got %s", key, broker.getValue(), table.get(key));
            }
            Check.that(table.containsKey("getTransferedTps") || table.containsKey("getTransferredTps"), "getTransferedTps (RocketMQ 4) or getTransferredTps (5)");
            Check.between("figures in putTps (10 s, 1 min, 10 min; fewer soon after the start)", 1, 3, table.get("putTps").trim().split(" +").length);
            Check.that(Double.parseDouble(table.get("commitLogDiskRatio")) >= 0, "a disk ratio");
            Check.that(Long.parseLong(table.get("commitLogMaxOffset")) > 0, "a commit log of some length");
            kit.note("%s (id %d): %d keys", broker.getValue(), broker.getKey(), table.size());
        }
    }
}
