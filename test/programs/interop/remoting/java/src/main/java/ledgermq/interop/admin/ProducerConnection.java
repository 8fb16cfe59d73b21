package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;

/** A producer group's members are shown. */
public final class ProducerConnection implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        DefaultMQProducer producer = kit.producer();
        kit.send(producer, topic, "a", "k");
        Check.eventually("one member", 35, () -> kit.admin().examineProducerConnectionInfo(producer.getProducerGroup(), topic).getConnectionSet().size() == 1);
        var member = kit.admin().examineProducerConnectionInfo(producer.getProducerGroup(), topic).getConnectionSet().iterator().next();
        Check.that(member.getClientId().contains(producer.getInstanceName()), "a client id with the instance name %s, got %s", producer.getInstanceName(), member.getClientId());
        Check.equal("language", "JAVA", String.valueOf(member.getLanguage()));
    }
}
