package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Messages are found by key, by unique id and by offset id. */
public final class QueryMessage implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(2);
        var producer = kit.producer();
        String key = kit.fresh("key");
        long begin = System.currentTimeMillis() - 1000;
        SendResult result = null;
        for (int i = 0; i < 6; i++) {
            result = Kit.sent(producer.send(new Message(topic, "a", key + " second" + i, Kit.bytes("body " + i))));
        }
        SendResult last = result;
        Check.eventually("6 messages by the common key", 5, () -> kit.admin().queryMessage(topic, key, 64, begin, System.currentTimeMillis() + 1000).getMessageList().size() == 6);
        Check.equal("messages by the second key", 1, kit.admin().queryMessage(topic, "second5", 64, begin, System.currentTimeMillis() + 1000).getMessageList().size());
        Check.equal("messages by key, at most 4", 4, kit.admin().queryMessage(topic, key, 4, begin, System.currentTimeMillis() + 1000).getMessageList().size());
        MessageExt unique = kit.admin().viewMessage(topic, last.getMsgId());
        Check.equal("body by unique id", "body 5", new String(unique.getBody()));
        MessageExt place = kit.admin().viewMessage(topic, last.getOffsetMsgId());
        Check.equal("body by offset id", "body 5", new String(place.getBody()));
        Check.equal("queue offset by offset id", last.getQueueOffset(), place.getQueueOffset());
        Check.rejected("a query for an unknown key", 208, () -> kit.admin().queryMessage(topic, kit.fresh("none"), 64, begin, System.currentTimeMillis()));
    }
}
