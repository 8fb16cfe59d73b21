package ledgermq.interop.basic;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** A message is read back byte for byte: body, tag, keys, user properties, unicode in all of them. */
public final class SendSync implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        Map<String, SendResult> sent = new TreeMap<>();
        long before = System.currentTimeMillis();
        for (int i = 0; i < 20; i++) {
            String key = "schlüssel-" + i + "-键";
            Message message = new Message(topic, "тег" + i % 3, key, Kit.bytes("grüße №" + i + " 消息 🚀"));
            message.putUserProperty("colour", "grün-" + i);
            message.putUserProperty("空", "значение with spaces, \"quotes\" and = : ; signs");
            message.setFlag(i * 1000);
            sent.put(key, Kit.sent(producer.send(message)));
        }
        kit.checkStored(topic, 20);
        List<MessageExt> stored = kit.readAll(topic);
        Check.equal("messages read", 20, stored.size());
        for (MessageExt message : stored) {
            SendResult result = sent.remove(message.getKeys());
            Check.that(result != null, "a key that was sent, got %s", message.getKeys());
            int i = message.getFlag() / 1000;
            Check.equal("body", "grüße №" + i + " 消息 🚀", new String(message.getBody(), java.nio.charset.StandardCharsets.UTF_8));
            Check.equal("tag", "тег" + i % 3, message.getTags());
            Check.equal("user property", "grün-" + i, message.getUserProperty("colour"));
            Check.equal("unicode user property", "значение with spaces, \"quotes\" and = : ; signs", message.getUserProperty("空"));
            Check.equal("queue id", result.getMessageQueue().getQueueId(), message.getQueueId());
            Check.equal("queue offset", result.getQueueOffset(), message.getQueueOffset());
            Check.equal("msgId", result.getMsgId(), message.getMsgId());
            Check.equal("reconsume times", 0, message.getReconsumeTimes());
            Check.between("born time", before, System.currentTimeMillis(), message.getBornTimestamp());
            Check.between("store time", before - 50, System.currentTimeMillis() + 50, message.getStoreTimestamp());
            Check.that(message.getBornHost().toString().matches(".*[0-9.]+:[0-9]+"), "a born host, got %s", message.getBornHost());
        }
    }
}
