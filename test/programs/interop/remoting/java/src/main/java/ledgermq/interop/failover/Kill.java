package ledgermq.interop.failover;

import java.util.HashSet;
import java.util.List;
import java.util.stream.Collectors;
import ledgermq.interop.Check;
import ledgermq.interop.Inbox;
import ledgermq.interop.Kit;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.MessageExt;

/** Kills the leader under a steady producer and a consumer, restarts it, and compares acknowledged with stored messages. */
final class Kill {
    private Kill() { }

    static void run(Kit kit, int routePollMillis) throws Exception {
        String topic = kit.topic(4);
        Inbox inbox = new Inbox();
        var consumer = kit.consumer(kit.fresh("g"));
        consumer.setPollNameServerInterval(routePollMillis);
        consumer.subscribe(topic, "*");
        consumer.registerMessageListener(inbox.concurrent("c"));
        consumer.start();
        // RocketMQ's followers copy topics and groups from the leader every 10 s only: what is younger would be lost with it.
        Thread.sleep(15_000);
        DefaultMQProducer producer = new DefaultMQProducer(kit.fresh("p"), kit.signer);
        producer.setSendMsgTimeout(3000);
        producer.setRetryTimesWhenSendFailed(2);
        producer.setPollNameServerInterval(routePollMillis);
        kit.start(producer);
        Steady steady = new Steady(kit, producer, topic);
        steady.start();
        Thread.sleep(5000);
        String old = kit.leader();
        long before = System.currentTimeMillis();
        kit.hook("kill-leader", old);
        long killed = System.currentTimeMillis();
        String[] leader = new String[1];
        long[] elected = new long[1];
        try {
            Check.eventually("another leader than " + old + " in the name servers", 90, () -> {
                leader[0] = kit.brokers().get(0L);
                elected[0] = System.currentTimeMillis();
                return leader[0] != null && !leader[0].equals(old);
            });
            Check.eventually("an acknowledged send after the kill", 120, () -> steady.firstAckAfter(killed + 500) >= 0);
            Thread.sleep(5000);
        } finally {
            kit.hook("restore", old);
        }
        Check.eventually("three brokers after the restore", 60, () -> kit.brokers().size() == 3);
        Thread.sleep(5000);
        steady.stop();
        Check.eventually("the consumer to be given every acknowledged message", 60, () -> {
            HashSet<String> keys = new HashSet<>(inbox.keys());
            synchronized (steady.acks) {
                return steady.acks.stream().allMatch(ack -> keys.contains(ack.key));
            }
        });
        steady.checkNothingMissing("is consumed", inbox.keys());
        List<MessageExt> stored = kit.readAll(topic);
        List<String> keys = stored.stream().map(MessageExt::getKeys).collect(Collectors.toList());
        steady.checkNothingMissing("is stored", keys);
        steady.checkOrder();
        kit.note("leader %s killed; another in the name servers after %d ms (hook took %d ms)", old, elected[0] - killed, killed - before);
        kit.note("longest gap between two responses: %d ms; %d responses, %d failed sends", steady.longestGap(), steady.acks.size(),
            steady.failures.values().stream().mapToInt(n -> n).sum());
        steady.failures.forEach((text, times) -> kit.note("failed %d times: %s", times, text));
        kit.note("stored twice: %d; stored without an response: %d; delivered again: %d", keys.size() - new HashSet<>(keys).size(),
            new HashSet<>(keys).size() - steady.acks.size(), inbox.size() - new HashSet<>(inbox.keys()).size());
    }
}
