package ledgermq.interop.basic;

import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** Bodies from 1 byte to nearly 4 MiB survive, compressed by the client or not. */
public final class BodySizes implements Scenario {
    @Override
    public boolean isExclusive() {
        return true;
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        producer.setSendMsgTimeout(10_000);
        Map<String, byte[]> bodies = new LinkedHashMap<>();
        for (int size : new int[] {1, 1024, 4095, 4096, 4097, 1 << 20, (4 << 20) - 2048}) {
            bodies.put("random-" + size, Kit.randomBytes(size));
            byte[] text = new byte[size];
            for (int i = 0; i < size; i++) {
                text[i] = (byte) ('a' + i / 7 % 26);
            }
            bodies.put("text-" + size, text);
        }
        for (Map.Entry<String, byte[]> entry : bodies.entrySet()) {
            Kit.sent(producer.send(new Message(topic, "a", entry.getKey(), entry.getValue())));
        }
        kit.checkStored(topic, bodies.size());
        var consumer = kit.pull(kit.fresh("g"));
        var queue = consumer.fetchSubscribeMessageQueues(topic).iterator().next();
        long offset = 0;
        for (Map.Entry<String, byte[]> entry : bodies.entrySet()) {
            var found = consumer.pull(queue, "*", offset++, 1, 20_000).getMsgFoundList();
            Check.that(found != null && found.size() == 1, "one message at offset %d, got %s", offset - 1, found);
            MessageExt message = found.get(0);
            Check.equal("key", entry.getKey(), message.getKeys());
            Check.that(Arrays.equals(entry.getValue(), message.getBody()), "the body of %s unchanged (%d bytes), got %d bytes", entry.getKey(), entry.getValue().length, message.getBody().length);
        }
    }
}
