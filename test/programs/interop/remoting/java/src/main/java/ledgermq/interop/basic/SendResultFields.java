package ledgermq.interop.basic;

import java.net.InetSocketAddress;
import java.util.HashMap;
import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;

/** A send result names the message's real position: offsets rise by one in each queue, both ids decode. */
public final class SendResultFields implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(3);
        DefaultMQProducer producer = kit.producer();
        Map<Integer, Long> next = new HashMap<>();
        Set<String> ids = new HashSet<>();
        String leader = kit.leader();
        long physical = -1;
        SendResult last = null;
        for (int i = 0; i < 60; i++) {
            SendResult result = kit.send(producer, topic, "a", "k" + i);
            last = result;
            int queue = result.getMessageQueue().getQueueId();
            Check.equal("topic", topic, result.getMessageQueue().getTopic());
            Check.equal("broker name", kit.options.broker, result.getMessageQueue().getBrokerName());
            Check.between("queue id", 0, 2, queue);
            Check.equal("queue offset in queue " + queue, next.getOrDefault(queue, 0L), result.getQueueOffset());
            next.put(queue, result.getQueueOffset() + 1);
            Check.that(result.getMsgId().matches("[0-9A-F]{32}|[0-9A-F]{56}"), "a msgId of 32 hexadecimal digits (56 from an IPv6 host), got %s", result.getMsgId());
            Check.that(result.getOffsetMsgId().matches("[0-9A-F]{32}"), "an offsetMsgId of 32 hexadecimal digits, got %s", result.getOffsetMsgId());
            Check.that(ids.add(result.getMsgId()) && ids.add(result.getOffsetMsgId()), "ids never given before");
            var decoded = MessageDecoder.decodeMessageId(result.getOffsetMsgId());
            InetSocketAddress host = (InetSocketAddress) decoded.getAddress();
            Check.equal("address in the offsetMsgId", leader, host.getAddress().getHostAddress() + ":" + host.getPort());
            Check.that(decoded.getOffset() > physical, "a physical offset above %d, got %d", physical, decoded.getOffset());
            physical = decoded.getOffset();
            Check.equal("region", "DefaultRegion", result.getRegionId());
            Check.that(result.isTraceOn(), "traceOn to be true");
            Check.that(result.getTransactionId() == null || result.getTransactionId().equals(result.getMsgId()), "no transaction id, or the msgId (RocketMQ 5), got %s", result.getTransactionId());
        }
        Check.equal("queues used", 3, next.size());
        MessageExt read = kit.admin().viewMessage(topic, last.getOffsetMsgId());
        Check.equal("key of the message at the offsetMsgId", "k59", read.getKeys());
        Check.equal("its commit log offset", physical, read.getCommitLogOffset());
        Check.equal("its store host", leader, ((InetSocketAddress) read.getStoreHost()).getAddress().getHostAddress() + ":" + ((InetSocketAddress) read.getStoreHost()).getPort());
    }
}
