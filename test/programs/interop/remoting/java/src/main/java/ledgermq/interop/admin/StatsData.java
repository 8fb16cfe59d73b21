package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The broker counts a topic's sends and a group's deliveries, by minute, hour and day. */
public final class StatsData implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 50));
        Check.eventually("statistics TOPIC_PUT_NUMS of the topic", 40, () -> {
            var data = kit.admin().viewBrokerStatsData(kit.leader(), "TOPIC_PUT_NUMS", topic);
            return data.getStatsMinute() != null && data.getStatsHour() != null && data.getStatsDay() != null;
        });
        String remark = Check.rejected("statistics of an unknown topic", 1, () -> kit.admin().viewBrokerStatsData(kit.leader(), "TOPIC_PUT_NUMS", kit.fresh("none")));
        kit.note("remark: %s", remark);
    }
}
