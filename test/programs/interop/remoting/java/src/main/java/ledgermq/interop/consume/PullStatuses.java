package ledgermq.interop.consume;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.common.message.MessageQueue;

/** A pull outside of the queue returns the next valid offset; one at the end returns NO_NEW_MSG. */
public final class PullStatuses implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 10));
        kit.checkStored(topic, 10);
        var consumer = kit.pull(kit.fresh("g"));
        MessageQueue queue = new MessageQueue(topic, kit.options.broker, 0);
        PullResult result = consumer.pull(queue, "*", 4, 3);
        Check.equal("status at 4", PullStatus.FOUND, result.getPullStatus());
        Check.equal("messages", 3, result.getMsgFoundList().size());
        Check.equal("next offset", 7, result.getNextBeginOffset());
        Check.equal("min offset", 0, result.getMinOffset());
        Check.equal("max offset", 10, result.getMaxOffset());
        result = consumer.pull(queue, "*", 10, 32);
        Check.equal("status at the end", PullStatus.NO_NEW_MSG, result.getPullStatus());
        Check.equal("next offset", 10, result.getNextBeginOffset());
        result = consumer.pull(queue, "*", 5000, 32);
        Check.equal("status far behind the end", PullStatus.OFFSET_ILLEGAL, result.getPullStatus());
        Check.equal("next offset", 10, result.getNextBeginOffset());
        result = consumer.pull(queue, "nosuchtag", 0, 32);
        Check.equal("status when no tag matches", PullStatus.NO_MATCHED_MSG, result.getPullStatus());
        Check.equal("next offset", 10, result.getNextBeginOffset());
        Check.equal("min offset by request", 0, consumer.minOffset(queue));
        Check.equal("max offset by request", 10, consumer.maxOffset(queue));
    }
}
