import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.pulsar.client.api.Consumer;
import org.apache.pulsar.client.api.Message;
import org.apache.pulsar.client.api.Producer;
import org.apache.pulsar.client.api.PulsarClient;
import org.apache.pulsar.client.api.PulsarClientException;
import org.apache.pulsar.client.api.Schema;
import org.apache.pulsar.client.api.SubscriptionInitialPosition;
import org.apache.pulsar.client.api.SubscriptionType;

/**
 * Pulsar's side of bench/scenarios/keys.ts: {@code KeyShared URL WORK_MS}. It answers each line of its input,
 * {@code fill TOPIC KEYS ROUNDS STUCK_KEYS} or {@code consumers COUNT}, with {@code ok}. Its consumers
 * print {@code begin KEY NUMBER} and {@code end KEY NUMBER} around their work.
 */
public final class KeyShared {
    private static PulsarClient client;
    private static String topic;
    private static int stuckKeys;
    private static int workMs;

    public static void main(String[] args) throws Exception {
        client = PulsarClient.builder().serviceUrl(args[0]).build();
        workMs = Integer.parseInt(args[1]);
        Deque<AtomicBoolean> workers = new ArrayDeque<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; System.out.println("ok")) {
            String[] words = line.split(" ");
            if (words[0].equals("fill")) {
                topic = words[1];
                stuckKeys = Integer.parseInt(words[4]);
                fill(Integer.parseInt(words[2]), Integer.parseInt(words[3]));
                continue;
            }
            int count = Integer.parseInt(words[1]);
            while (workers.size() > count) workers.pop().set(false);
            CountDownLatch subscribed = new CountDownLatch(count - workers.size());
            while (workers.size() < count) {
                AtomicBoolean isOn = new AtomicBoolean(true);
                workers.push(isOn);
                new Thread(() -> work(isOn, subscribed)).start();
            }
            if (!subscribed.await(2, TimeUnit.MINUTES)) throw new IllegalStateException("not subscribed");
        }
        System.exit(0);
    }

    private static Consumer<String> subscribe() throws PulsarClientException {
        return client.newConsumer(Schema.STRING).topic(topic).subscriptionName("workers")
            .subscriptionType(SubscriptionType.Key_Shared)
            .subscriptionInitialPosition(SubscriptionInitialPosition.Earliest)
            .subscribe();
    }

    private static void fill(int keys, int rounds) throws PulsarClientException {
        subscribe().close();
        // A batch with several keys would go to one consumer.
        try (Producer<String> producer = client.newProducer(Schema.STRING).topic(topic)
                .enableBatching(false).blockIfQueueFull(true).create()) {
            for (int round = 0; round < rounds; round++) {
                for (int key = 0; key < keys; key++) {
                    producer.newMessage().key("key-" + key).value(key + " " + round).sendAsync();
                }
                producer.flush();
            }
        }
    }

    private static void work(AtomicBoolean isOn, CountDownLatch subscribed) {
        try (Consumer<String> consumer = subscribe()) {
            subscribed.countDown();
            while (isOn.get()) {
                Message<String> message = consumer.receive(100, TimeUnit.MILLISECONDS);
                if (message == null) continue;
                String text = message.getValue();
                if (Integer.parseInt(text.split(" ")[0]) < stuckKeys) continue;
                System.out.println("begin " + text);
                Thread.sleep(workMs);
                System.out.println("end " + text);
                consumer.acknowledgeAsync(message);
            }
        } catch (PulsarClientException | InterruptedException error) {
            error.printStackTrace();
        }
    }
}
