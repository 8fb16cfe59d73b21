package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.common.message.MessageQueue;

/** Groups are created with their settings, listed and deleted; a group with consuming off is rejected. */
public final class SubscriptionGroups implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        kit.send(kit.producer(), topic, "a", "k");
        kit.checkStored(topic, 1);
        String group = kit.fresh("g");
        var admin = kit.admin();
        String leader = kit.leader();
        ClientVersion.setGroup(admin, leader, group, 7, true);
        var config = admin.getAllSubscriptionGroup(leader, 5000).getSubscriptionGroupTable().get(group);
        Check.that(config != null, "the group in the list");
        Check.equal("retryMaxTimes", 7, config.getRetryMaxTimes());
        Check.equal("retry queues", 1, config.getRetryQueueNums());
        Check.equal("consumeEnable", true, config.isConsumeEnable());
        Check.equal("consumeBroadcastEnable", true, config.isConsumeBroadcastEnable());
        Check.equal("whichBrokerWhenConsumeSlowly", 1, config.getWhichBrokerWhenConsumeSlowly());
        ClientVersion.setGroup(admin, leader, group, 7, false);
        var consumer = kit.pull(group);
        String remark = Check.rejected("a pull by a group with consuming off", 16, () -> consumer.pull(new MessageQueue(topic, kit.options.broker, 0), "*", 0, 10));
        kit.note("remark: %s", remark);
        ClientVersion.setGroup(admin, leader, group, 7, true);
        Check.equal("messages once consuming is on again", 1, consumer.pull(new MessageQueue(topic, kit.options.broker, 0), "*", 0, 10).getMsgFoundList().size());
        consumer.shutdown();
        admin.deleteSubscriptionGroup(leader, group, true);
        Check.that(!admin.getAllSubscriptionGroup(leader, 5000).getSubscriptionGroupTable().containsKey(group), "the deleted group gone from the list");
    }
}
