package ledgermq.interop.acl;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.RPCHook;

/** A send without a signature, or signed with another secret key, is rejected. Needs aclEnable=true. */
public final class BadSignatureRejected implements Scenario {
    @Override
    public String needs() {
        return "access-key";
    }

    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(1);
        String accessKey = kit.options.accessKey;
        checkRejected(kit, topic, null, "No accessKey is configured");
        checkRejected(kit, topic, Kit.signer(accessKey, "another key"), "Check signature failed for accessKey=" + accessKey);
        kit.send(kit.producer(), topic, "a", "signed");
        kit.checkStored(topic, 1);
    }

    private static void checkRejected(Kit kit, String topic, RPCHook signer, String reason) throws Exception {
        DefaultMQProducer producer = kit.start(new DefaultMQProducer(kit.fresh("p"), signer));
        producer.setRetryTimesWhenSendFailed(0);
        String remark = Check.rejected("the send", 1, () -> producer.send(new Message(topic, Kit.bytes("x"))));
        Check.that(remark.contains("AclException: " + reason), "the reason %s, got %s", reason, remark);
    }
}
