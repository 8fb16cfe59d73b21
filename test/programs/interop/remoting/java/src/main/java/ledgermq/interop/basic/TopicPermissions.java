package ledgermq.interop.basic;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageQueue;

/** A topic that cannot be written is left out of producers' routes; one that cannot be read rejects pulls with NO_PERMISSION. */
public final class TopicPermissions implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.send(kit.producer(), topic, "a", "before");
        kit.setTopic(topic, 1, 1, 4);
        Check.eventually("permission 4 in the route", 5, () -> kit.admin().examineTopicRouteInfo(topic).getQueueDatas().get(0).getPerm() == 4);
        var producer = kit.producer();
        int code = 0;
        try {
            producer.send(new Message(topic, Kit.bytes("x")));
        } catch (MQClientException e) {
            code = e.getResponseCode();
        }
        Check.equal("client's code for a send without a route to write to", 10005, code);
        kit.setTopic(topic, 1, 1, 2);
        var consumer = kit.pull(kit.fresh("g"));
        String remark = Check.rejected("a pull from a write-only topic", 16, () -> consumer.pull(new MessageQueue(topic, kit.options.broker, 0), "*", 0, 10));
        kit.note("remark: %s", remark);
    }
}
