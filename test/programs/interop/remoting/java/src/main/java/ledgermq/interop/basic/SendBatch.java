package ledgermq.interop.basic;

import java.util.ArrayList;
import java.util.List;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** A batch is stored in one queue as single messages with consecutive offsets, each with its own id. */
public final class SendBatch implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        for (int round = 0; round < 2; round++) {
            List<Message> batch = new ArrayList<>();
            for (int i = 0; i < 100; i++) {
                Message message = new Message(topic, "t" + i % 2, round + "-" + i, Kit.bytes("body " + round + " " + i));
                message.putUserProperty("n", String.valueOf(i));
                batch.add(message);
            }
            SendResult result = Kit.sent(producer.send(batch));
            String[] ids = result.getMsgId().split(",");
            String[] places = result.getOffsetMsgId().split(",");
            Check.equal("msgIds", 100, ids.length);
            Check.equal("offsetMsgIds", 100, places.length);
            kit.checkStored(topic, 100 + round * 100);
            List<MessageExt> stored = kit.read(kit.pull(kit.fresh("g")), result.getMessageQueue(), result.getQueueOffset(), 100);
            Check.equal("messages from the batch's first offset on", 100, stored.size());
            for (int i = 0; i < 100; i++) {
                MessageExt message = stored.get(i);
                Check.equal("key at place " + i, round + "-" + i, message.getKeys());
                Check.equal("body", "body " + round + " " + i, new String(message.getBody()));
                Check.equal("tag", "t" + i % 2, message.getTags());
                Check.equal("user property", String.valueOf(i), message.getUserProperty("n"));
                Check.equal("queue offset", result.getQueueOffset() + i, message.getQueueOffset());
                Check.equal("msgId", ids[i], message.getMsgId());
            }
            Check.equal("key of the last message by its offsetMsgId", round + "-99", kit.admin().viewMessage(topic, places[99]).getKeys());
        }
        kit.checkStored(topic, 200);
    }
}
