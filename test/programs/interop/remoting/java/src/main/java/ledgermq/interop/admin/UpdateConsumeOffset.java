package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.MessageQueue;

/** An offset set by hand is where the group continues; a group's offsets can be copied to another. */
public final class UpdateConsumeOffset implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String group = kit.fresh("g");
        kit.sendAll(kit.producer(), topic, "a", Kit.keys("k", 0, 20));
        ClientVersion.setGroup(kit.admin(), kit.leader(), group, 16, true);
        kit.admin().updateConsumeOffset(kit.leader(), group, new MessageQueue(topic, kit.options.broker, 0), 15);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(group);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        inbox.awaitExactlyOnce(Kit.keys("k", 15, 20), 25);
        consumer.shutdown();
        String copy = kit.fresh("g");
        kit.admin().cloneGroupOffset(group, copy, topic, false);
        Inbox copied = new Inbox();
        var other = kit.consumer(copy);
        other.subscribe(topic, "*");
        other.registerMessageListener(copied.concurrent("c"));
        other.start();
        kit.send(kit.producer(), topic, "a", "newest");
        copied.awaitExactlyOnce(java.util.List.of("newest"), 25);
    }
}
