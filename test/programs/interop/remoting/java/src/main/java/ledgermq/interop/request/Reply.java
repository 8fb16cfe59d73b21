package ledgermq.interop.request;

import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;

/** The broker routes a reply to the client that sent the request. */
public final class Reply implements Scenario {
    @Override
    public String unsupported() {
        return ClientVersion.SYNC_REQUEST ? null : "this client's synchronous request gives up as soon as its send is answered";
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        Replier.start(kit, topic);
        DefaultMQProducer one = kit.producer();
        DefaultMQProducer two = kit.producer();
        for (int i = 0; i < 10; i++) {
            for (DefaultMQProducer producer : new DefaultMQProducer[] {one, two}) {
                String question = i + (producer == one ? " from one" : " from two");
                Message response = producer.request(new Message(topic, "a", "k", Kit.bytes(question)), 5000);
                Check.equal("response", "re: " + question, new String(response.getBody()));
                Check.equal("message type of the response", "reply", response.getProperty("MSG_TYPE"));
            }
        }
    }
}
