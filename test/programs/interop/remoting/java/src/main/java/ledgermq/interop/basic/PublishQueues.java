package ledgermq.interop.basic;

import java.util.HashSet;
import java.util.List;
import java.util.Set;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.MessageQueue;

/** fetchPublishMessageQueues names each write queue of the leader once. */
public final class PublishQueues implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(6);
        List<MessageQueue> queues = kit.producer().fetchPublishMessageQueues(topic);
        Set<Integer> ids = new HashSet<>();
        for (MessageQueue queue : queues) {
            Check.equal("broker name", kit.options.broker, queue.getBrokerName());
            Check.equal("topic", topic, queue.getTopic());
            ids.add(queue.getQueueId());
        }
        Check.equal("queue ids", Set.of(0, 1, 2, 3, 4, 5), ids);
        Check.equal("queues", 6, queues.size());
    }
}
