package ledgermq.interop.request;

import ledgermq.interop.Check;
import ledgermq.interop.ClientVersion;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.exception.RequestTimeoutException;
import org.apache.rocketmq.common.message.Message;

/** A request without a reply ends with the client's timeout, not earlier and not much later. */
public final class Timeout implements Scenario {
    @Override
    public String unsupported() {
        return ClientVersion.SYNC_REQUEST ? null : "this client's synchronous request gives up as soon as its send is answered";
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        var producer = kit.producer();
        kit.send(producer, topic, "a", "warm");
        long start = System.currentTimeMillis();
        boolean timedOut = false;
        try {
            producer.request(new Message(topic, Kit.bytes("anybody?")), 2000);
        } catch (RequestTimeoutException e) {
            timedOut = true;
        }
        Check.that(timedOut, "a RequestTimeoutException");
        Check.between("milliseconds until the timeout", 1900, 3500, System.currentTimeMillis() - start);
    }
}
