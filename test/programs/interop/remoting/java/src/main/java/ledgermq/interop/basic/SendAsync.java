package ledgermq.interop.basic;

import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.message.Message;

/** Every asynchronous send calls back once with a distinct offset. */
public final class SendAsync implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String topic = kit.topic(4);
        DefaultMQProducer producer = kit.producer();
        int count = 500;
        CountDownLatch done = new CountDownLatch(count);
        AtomicInteger calls = new AtomicInteger();
        AtomicReference<Throwable> error = new AtomicReference<>();
        Set<String> places = ConcurrentHashMap.newKeySet();
        for (int i = 0; i < count; i++) {
            producer.send(new Message(topic, "a", "k" + i, Kit.bytes("body " + i)), new SendCallback() {
                @Override
                public void onSuccess(SendResult result) {
                    calls.incrementAndGet();
                    if (result.getSendStatus() == SendStatus.SEND_OK) {
                        places.add(result.getMessageQueue().getQueueId() + ":" + result.getQueueOffset());
                    }
                    done.countDown();
                }

                @Override
                public void onException(Throwable e) {
                    calls.incrementAndGet();
                    error.set(e);
                    done.countDown();
                }
            });
        }
        Check.that(done.await(20, TimeUnit.SECONDS), "%d callbacks within 20 s, got %d", count, count - done.getCount());
        Check.equal("error of an asynchronous send", null, error.get());
        Check.equal("different places (queue:offset)", count, places.size());
        kit.checkStored(topic, count);
        Thread.sleep(300);
        Check.equal("callbacks in all", count, calls.get());
    }
}
