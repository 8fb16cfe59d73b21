package ledgermq.interop.request;

import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.common.message.Message;

/** Each request with a callback gets its own reply. */
public final class ReplyAsync implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        Replier.start(kit, topic);
        DefaultMQProducer producer = kit.producer();
        Map<String, String> responses = new ConcurrentHashMap<>();
        for (int i = 0; i < 20; i++) {
            String question = "question " + i;
            producer.request(new Message(topic, "a", "k", Kit.bytes(question)), new RequestCallback() {
                @Override
                public void onSuccess(Message message) {
                    responses.put(question, new String(message.getBody()));
                }

                @Override
                public void onException(Throwable e) {
                    responses.put(question, String.valueOf(e));
                }
            }, 8000);
        }
        Check.eventually("20 callbacks", 12, () -> responses.size() == 20);
        responses.forEach((question, response) -> Check.equal("response", "re: " + question, response));
    }
}
