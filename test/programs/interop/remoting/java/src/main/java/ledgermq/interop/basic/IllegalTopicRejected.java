package ledgermq.interop.basic;

import java.util.HashMap;
import java.util.Map;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;

/** Names that are too long or have forbidden characters are rejected by the broker too, not only by the client. */
public final class IllegalTopicRejected implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String leader = kit.leader();
        String[] names = {"bad topic", "bad.topic!", "x".repeat(130), "TBW102", "SCHEDULE_TOPIC_XXXX"};
        for (String name : names) {
            Map<String, String> fields = new HashMap<>();
            fields.put("topic", name);
            fields.put("defaultTopic", "TBW102");
            fields.put("readQueueNums", "4");
            fields.put("writeQueueNums", "4");
            fields.put("perm", "6");
            fields.put("topicFilterType", "SINGLE_TAG");
            fields.put("topicSysFlag", "0");
            fields.put("order", "false");
            RemotingCommand response = kit.request(leader, 17, fields, null);
            Check.that(response.getCode() != 0, "creation of topic %s to be rejected, got success", name);
            kit.note("create %s: code %d, %s", name.length() > 40 ? "130 characters" : name, response.getCode(), response.getRemark());
        }
    }
}
