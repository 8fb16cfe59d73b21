import com.hivemq.client.mqtt.MqttClient;
import com.hivemq.client.mqtt.MqttGlobalPublishFilter;
import com.hivemq.client.mqtt.datatypes.MqttQos;
import com.hivemq.client.mqtt.mqtt3.Mqtt3BlockingClient;
import com.hivemq.client.mqtt.mqtt3.message.publish.Mqtt3Publish;
import com.hivemq.client.mqtt.mqtt5.Mqtt5AsyncClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5BlockingClient;
import com.hivemq.client.mqtt.mqtt5.Mqtt5BlockingClient.Mqtt5Publishes;
import com.hivemq.client.mqtt.mqtt5.datatypes.Mqtt5UserProperty;
import com.hivemq.client.mqtt.mqtt5.exceptions.Mqtt5ConnAckException;
import com.hivemq.client.mqtt.mqtt5.exceptions.Mqtt5SubAckException;
import com.hivemq.client.mqtt.mqtt5.message.connect.connack.Mqtt5ConnAck;
import com.hivemq.client.mqtt.mqtt5.message.connect.connack.Mqtt5ConnAckReasonCode;
import com.hivemq.client.mqtt.mqtt5.message.disconnect.Mqtt5DisconnectReasonCode;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PayloadFormatIndicator;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5Publish;
import com.hivemq.client.mqtt.mqtt5.message.publish.Mqtt5PublishResult;
import com.hivemq.client.mqtt.mqtt5.message.subscribe.Mqtt5RetainHandling;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;

/** Runs HiveMQ's client, which checks what servers send, against a gateway: Hive PORT [CASE …]. Prints TAP. */
public class Hive {
    private static final long SOON = 15;
    private static int port;
    private static int number = 0;
    private static int failed = 0;

    private interface Case {
        void run(String topic) throws Exception;
    }

    public static void main(String[] args) {
        port = Integer.parseInt(args[0]);
        List<String> wanted = List.of(args).subList(1, args.length);
        test(wanted, "properties", Hive::properties);
        test(wanted, "version3", Hive::version3);
        test(wanted, "sessionExpiry", Hive::sessionExpiry);
        test(wanted, "willDelay", Hive::willDelay);
        test(wanted, "retainHandling", Hive::retainHandling);
        test(wanted, "aliases", Hive::aliases);
        if (System.getenv("RESTART_GATEWAY") != null) test(wanted, "restart", Hive::restart);
        test(wanted, "receiveMaximum", Hive::receiveMaximum);
        test(wanted, "overlap", Hive::overlap);
        test(wanted, "shared", Hive::shared);
        if (System.getenv("MAKE_KEYED") != null) test(wanted, "keys", Hive::keys);
        test(wanted, "large", Hive::large);
        test(wanted, "refusals", Hive::refusals);
        test(wanted, "cuts", Hive::cuts);
        System.out.println("1.." + number);
        System.exit(failed == 0 ? 0 : 1);
    }

    private static void test(List<String> wanted, String name, Case run) {
        if (!wanted.isEmpty() && !wanted.contains(name)) return;
        number++;
        long began = System.nanoTime();
        try {
            run.run("Hive-" + UUID.randomUUID().toString().substring(0, 8));
            System.out.printf("ok %d - %s # time=%dms%n", number, name, (System.nanoTime() - began) / 1_000_000);
        } catch (Throwable problem) {
            failed++;
            System.out.printf("not ok %d - %s%n  ---%n  %s%n", number, name, problem);
            for (StackTraceElement at : problem.getStackTrace())
                if (at.getClassName().startsWith("Hive")) System.out.println("  at " + at);
            System.out.println("  ...");
        }
    }

    private static void equal(Object found, Object wanted) {
        if (!wanted.equals(found)) throw new AssertionError("found " + found + ", wanted " + wanted);
    }

    private static Mqtt5BlockingClient client() {
        return MqttClient.builder().useMqttVersion5().serverHost("127.0.0.1").serverPort(port).buildBlocking();
    }

    private static Mqtt5BlockingClient connected() {
        Mqtt5BlockingClient client = client();
        client.connect();
        return client;
    }

    private static Mqtt5Publish next(Mqtt5Publishes publishes) throws InterruptedException {
        return publishes.receive(SOON, TimeUnit.SECONDS).orElseThrow(() -> new AssertionError("no message"));
    }

    private static String text(Mqtt5Publish message) {
        return new String(message.getPayloadAsBytes(), StandardCharsets.UTF_8);
    }

    private static void nothing(Mqtt5Publishes publishes) throws InterruptedException {
        Optional<Mqtt5Publish> more = publishes.receive(500, TimeUnit.MILLISECONDS);
        if (more.isPresent()) throw new AssertionError("unexpected: " + more.get());
    }

    private static void properties(String topic) throws Exception {
        Mqtt5BlockingClient client = connected();
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.subscribeWith().topicFilter(topic + "/#").qos(MqttQos.EXACTLY_ONCE).send();
            for (MqttQos qos : MqttQos.values()) {
                Mqtt5Publish sent = Mqtt5Publish.builder().topic(topic + "/ä/" + qos.getCode()).qos(qos)
                    .payload("grüße".getBytes(StandardCharsets.UTF_8))
                    .payloadFormatIndicator(Mqtt5PayloadFormatIndicator.UTF_8).contentType("text/plain")
                    .responseTopic(topic + "/answers").correlationData(new byte[] {0, 1, -1}).messageExpiryInterval(100)
                    .userProperties().add("one", "1").add("two", "").add("one", "again").applyUserProperties().build();
                client.publish(sent);
                Mqtt5Publish got = next(publishes);
                equal(got.getTopic(), sent.getTopic());
                equal(got.getQos(), qos);
                equal(got.getPayload(), sent.getPayload());
                equal(got.getPayloadFormatIndicator(), sent.getPayloadFormatIndicator());
                equal(got.getContentType(), sent.getContentType());
                equal(got.getResponseTopic(), sent.getResponseTopic());
                equal(got.getCorrelationData(), sent.getCorrelationData());
                equal(got.getMessageExpiryInterval().getAsLong() > 90, true);
                List<String> pairs = new ArrayList<>();
                for (Mqtt5UserProperty each : got.getUserProperties().asList()) pairs.add(each.getName() + "=" + each.getValue());
                Collections.sort(pairs);
                equal(pairs, List.of("one=1", "one=again", "two="));
            }
        }
        client.disconnect();
    }

    private static void version3(String topic) throws Exception {
        Mqtt3BlockingClient client = MqttClient.builder().useMqttVersion3().serverHost("127.0.0.1").serverPort(port)
            .identifier(topic).buildBlocking();
        equal(client.connectWith().cleanSession(false).send().isSessionPresent(), false);
        try (Mqtt3BlockingClient.Mqtt3Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.subscribeWith().topicFilter(topic + "/+").qos(MqttQos.EXACTLY_ONCE).send();
            client.disconnect();
            Mqtt5BlockingClient other = connected();
            for (MqttQos qos : MqttQos.values()) other.publishWith().topic(topic + "/x").qos(qos).payload(new byte[] {(byte) qos.getCode()}).send();
            equal(client.connectWith().cleanSession(false).send().isSessionPresent(), true);
            for (int qos = 1; qos <= 2; qos++) {
                Mqtt3Publish got = publishes.receive(SOON, TimeUnit.SECONDS).orElseThrow();
                equal(got.getQos().getCode(), qos);
                equal((int) got.getPayloadAsBytes()[0], qos);
            }
            other.disconnect();
        }
        client.disconnect();
    }

    private static void sessionExpiry(String topic) throws Exception {
        Mqtt5BlockingClient client = client();
        equal(client.connectWith().cleanStart(true).sessionExpiryInterval(1).send().isSessionPresent(), false);
        client.subscribeWith().topicFilter(topic).qos(MqttQos.AT_LEAST_ONCE).send();
        client.disconnect();
        equal(client.connectWith().cleanStart(false).sessionExpiryInterval(1).send().isSessionPresent(), true);
        // DISCONNECT may change the time.
        client.disconnectWith().sessionExpiryInterval(100).send();
        Thread.sleep(2_500);
        equal(client.connectWith().cleanStart(false).sessionExpiryInterval(1).send().isSessionPresent(), true);
        client.disconnect();
        Thread.sleep(2_500);
        equal(client.connectWith().cleanStart(false).send().isSessionPresent(), false);
        client.disconnect();
    }

    private static void willDelay(String topic) throws Exception {
        Mqtt5BlockingClient watcher = connected();
        try (Relay relay = new Relay(port); Mqtt5Publishes publishes = watcher.publishes(MqttGlobalPublishFilter.ALL)) {
            watcher.subscribeWith().topicFilter(topic + "/#").qos(MqttQos.AT_LEAST_ONCE).send();
            Mqtt5BlockingClient mortal = MqttClient.builder().useMqttVersion5().serverHost("127.0.0.1").serverPort(relay.port()).buildBlocking();
            for (int round = 0; round < 2; round++) {
                mortal.connectWith().cleanStart(false).sessionExpiryInterval(60)
                    .willPublish().topic(topic + "/will").qos(MqttQos.AT_LEAST_ONCE).payload("gone".getBytes()).delayInterval(2).contentType("x").applyWillPublish().send();
                relay.cut();
                // It comes back in time once.
                if (round == 0) Thread.sleep(500);
            }
            nothing(publishes);
            Mqtt5Publish will = next(publishes);
            equal(text(will), "gone");
            equal(will.getContentType().orElseThrow().toString(), "x");
            nothing(publishes);
            mortal.connectWith().willPublish().topic(topic + "/asked").payload("asked".getBytes()).applyWillPublish().send();
            mortal.disconnectWith().reasonCode(Mqtt5DisconnectReasonCode.DISCONNECT_WITH_WILL_MESSAGE).send();
            equal(text(next(publishes)), "asked");
        }
        watcher.disconnect();
    }

    private static void retainHandling(String topic) throws Exception {
        Mqtt5BlockingClient client = connected();
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.publishWith().topic(topic).qos(MqttQos.AT_LEAST_ONCE).retain(true).payload("kept".getBytes()).send();
            client.subscribeWith().topicFilter(topic).retainHandling(Mqtt5RetainHandling.DO_NOT_SEND).send();
            nothing(publishes);
            client.subscribeWith().topicFilter(topic).retainHandling(Mqtt5RetainHandling.SEND_IF_SUBSCRIPTION_DOES_NOT_EXIST).send();
            nothing(publishes);
            client.subscribeWith().topicFilter(topic).retainHandling(Mqtt5RetainHandling.SEND).send();
            equal(next(publishes).isRetain(), true);
            client.publishWith().topic(topic).retain(true).payload("live".getBytes()).send();
            equal(next(publishes).isRetain(), false);
            client.subscribeWith().topicFilter(topic).retainHandling(Mqtt5RetainHandling.DO_NOT_SEND).retainAsPublished(true).send();
            client.publishWith().topic(topic).retain(true).payload("as published".getBytes()).send();
            equal(next(publishes).isRetain(), true);
            client.publishWith().topic(topic).retain(true).qos(MqttQos.AT_LEAST_ONCE).send();
            equal(next(publishes).isRetain(), true);
            client.unsubscribeWith().topicFilter(topic).send();
            client.subscribeWith().topicFilter(topic).send();
            nothing(publishes);
        }
        client.disconnect();
    }

    private static void aliases(String topic) throws Exception {
        Mqtt5BlockingClient client = client();
        Mqtt5ConnAck answer = client.connectWith().restrictions().topicAliasMaximum(3).sendTopicAliasMaximum(3).applyRestrictions().send();
        equal(answer.getRestrictions().getTopicAliasMaximum() > 0, true);
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.subscribeWith().topicFilter(topic + "/#").qos(MqttQos.AT_LEAST_ONCE).send();
            for (int i = 0; i < 50; i++) client.publishWith().topic(topic + "/" + i % 5).qos(MqttQos.AT_LEAST_ONCE).payload(("" + i).getBytes()).send();
            for (int i = 0; i < 50; i++) {
                Mqtt5Publish got = next(publishes);
                equal(got.getTopic().toString(), topic + "/" + Integer.parseInt(text(got)) % 5);
            }
        }
        client.disconnect();
    }

    private static void receiveMaximum(String topic) throws Exception {
        Mqtt5BlockingClient client = client();
        client.connectWith().restrictions().receiveMaximum(3).maximumPacketSize(2_000).applyRestrictions().send();
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL, true)) {
            client.subscribeWith().topicFilter(topic).qos(MqttQos.EXACTLY_ONCE).send();
            Mqtt5BlockingClient other = connected();
            other.publishWith().topic(topic).qos(MqttQos.AT_LEAST_ONCE).payload(new byte[3_000]).send();
            for (int i = 0; i < 20; i++) other.publishWith().topic(topic).qos(i % 2 == 0 ? MqttQos.AT_LEAST_ONCE : MqttQos.EXACTLY_ONCE).payload(("" + i).getBytes()).send();
            other.disconnect();
            List<Mqtt5Publish> open = new ArrayList<>();
            for (int i = 0; i < 20; i++) {
                open.add(next(publishes));
                equal(text(open.get(open.size() - 1)), "" + i);
                if (open.size() < 3) continue;
                nothing(publishes);
                for (Mqtt5Publish each : open) each.acknowledge();
                open.clear();
            }
        }
        client.disconnect();
    }

    private static void overlap(String topic) throws Exception {
        Mqtt5BlockingClient client = connected();
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.subscribeWith().topicFilter(topic + "/#").qos(MqttQos.AT_MOST_ONCE).send();
            client.subscribeWith().topicFilter(topic + "/+/b").qos(MqttQos.EXACTLY_ONCE).send();
            client.subscribeWith().addSubscription().topicFilter(topic + "/own").noLocal(true).applySubscription().send();
            client.publishWith().topic(topic + "/a/b").qos(MqttQos.EXACTLY_ONCE).send();
            // One copy with the highest QoS, or one for each subscription.
            equal(next(publishes).getQos(), MqttQos.EXACTLY_ONCE);
            client.unsubscribeWith().topicFilter(topic + "/#").send();
            client.publishWith().topic(topic + "/own").qos(MqttQos.EXACTLY_ONCE).send();
            nothing(publishes);
        }
        client.disconnect();
    }

    private static void shared(String topic) throws Exception {
        List<Mqtt5BlockingClient> members = List.of(connected(), connected());
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        for (Mqtt5BlockingClient member : members)
            member.toAsync().subscribeWith().topicFilter("$share/crew/" + topic + "/#").qos(MqttQos.AT_LEAST_ONCE)
                .callback(message -> got.add(text(message))).send().get(SOON, TimeUnit.SECONDS);
        Mqtt5BlockingClient other = connected();
        for (int i = 0; i < 100; i++) other.publishWith().topic(topic + "/x").qos(MqttQos.AT_LEAST_ONCE).payload(("" + i).getBytes()).send();
        for (long end = System.currentTimeMillis() + SOON * 1_000; got.size() < 100 && System.currentTimeMillis() < end; ) Thread.sleep(20);
        Thread.sleep(300);
        equal(got.size(), 100);
        equal(new java.util.HashSet<>(got).size(), 100);
        for (Mqtt5BlockingClient each : members) each.disconnect();
        other.disconnect();
    }

    /** An MQTT topic whose message is not acknowledged waits alone, and each keeps its order over the members. */
    private static void keys(String topic) throws Exception {
        equal(new ProcessBuilder("sh", "-c", System.getenv("MAKE_KEYED") + " " + topic).start().waitFor(), 0);
        String filter = "$share/crew/" + topic + "/#";
        Mqtt5BlockingClient slow = client();
        slow.connectWith().restrictions().receiveMaximum(1).applyRestrictions().send();
        List<String> sent = new ArrayList<>();
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        Mqtt5BlockingClient other = connected();
        List<Mqtt5BlockingClient> members = List.of(connected(), connected());
        try (Mqtt5Publishes publishes = slow.publishes(MqttGlobalPublishFilter.ALL, true)) {
            slow.subscribeWith().topicFilter(filter).qos(MqttQos.AT_LEAST_ONCE).send();
            for (int i = 0; i < 20; i++)
                for (String key : List.of("s", "a", "b")) {
                    other.publishWith().topic(topic + "/" + key).qos(MqttQos.AT_LEAST_ONCE).payload((key + i).getBytes()).send();
                    sent.add(key + i);
                }
            Mqtt5Publish held = next(publishes);
            got.add(text(held));
            for (Mqtt5BlockingClient member : members)
                member.toAsync().subscribeWith().topicFilter(filter).qos(MqttQos.AT_LEAST_ONCE)
                    .callback(message -> got.add(text(message))).send().get(SOON, TimeUnit.SECONDS);
            for (long end = System.currentTimeMillis() + SOON * 1_000; got.size() < 41 && System.currentTimeMillis() < end; ) Thread.sleep(20);
            Thread.sleep(500);
            equal(got.size(), 41);
            equal(ofKey(got, text(held).substring(0, 1)), List.of(text(held)));
            slow.unsubscribeWith().topicFilter(filter).send();
            held.acknowledge();
            for (long end = System.currentTimeMillis() + SOON * 1_000; got.size() < 60 && System.currentTimeMillis() < end; ) Thread.sleep(20);
        }
        for (String key : List.of("s", "a", "b")) equal(ofKey(got, key), ofKey(sent, key));
        for (Mqtt5BlockingClient each : members) each.disconnect();
        slow.disconnect();
        other.disconnect();
    }

    private static List<String> ofKey(List<String> texts, String key) {
        return List.copyOf(texts).stream().filter(text -> text.startsWith(key)).toList();
    }

    private static void large(String topic) throws Exception {
        Mqtt5BlockingClient client = connected();
        byte[] bytes = new byte[3_500_000];
        new java.util.Random(1).nextBytes(bytes);
        try (Mqtt5Publishes publishes = client.publishes(MqttGlobalPublishFilter.ALL)) {
            client.subscribeWith().topicFilter(topic).qos(MqttQos.EXACTLY_ONCE).send();
            for (int i = 0; i < 3; i++) client.publishWith().topic(topic).qos(MqttQos.EXACTLY_ONCE).payload(bytes).send();
            for (int i = 0; i < 3; i++) equal(java.util.Arrays.equals(next(publishes).getPayloadAsBytes(), bytes), true);
        }
        client.disconnect();
    }

    private static void refusals(String topic) throws Exception {
        Mqtt5BlockingClient client = connected();
        try {
            client.subscribeWith().topicFilter("$share/crew/#").send();
            throw new AssertionError("a shared subscription needs a first level");
        } catch (Mqtt5SubAckException expected) {
            equal(expected.getMqttMessage().getReasonCodes().get(0).isError(), true);
        }
        equal(client.unsubscribeWith().topicFilter(topic).send().getReasonCodes().get(0).getCode(), 0x11);
        client.disconnect();
        Mqtt5BlockingClient first = MqttClient.builder().useMqttVersion5().identifier(topic).serverHost("127.0.0.1").serverPort(port).buildBlocking();
        first.connect();
        Mqtt5BlockingClient second = MqttClient.builder().useMqttVersion5().identifier(topic).serverHost("127.0.0.1").serverPort(port).buildBlocking();
        second.connect();
        for (int i = 0; first.getState().isConnected() && i < 100; i++) Thread.sleep(20);
        equal(first.getState().isConnected(), false);
        second.disconnect();
        try {
            second.connectWith().willPublish().topic("$gateways").applyWillPublish().send();
            throw new AssertionError("nobody may publish there");
        } catch (Mqtt5ConnAckException expected) {
            equal(expected.getMqttMessage().getReasonCode(), Mqtt5ConnAckReasonCode.TOPIC_NAME_INVALID);
        }
    }

    /** Messages of QoS 2 pass while all connections break again and again. */
    private static void cuts(String topic) throws Exception {
        int count = 2_000;
        try (Relay relay = new Relay(port)) {
            List<String> got = Collections.synchronizedList(new ArrayList<>());
            Mqtt5AsyncClient receiver = lasting(relay.port(), topic + "-to");
            receiver.publishes(MqttGlobalPublishFilter.ALL, message -> got.add(text(message)));
            receiver.subscribeWith().topicFilter(topic).qos(MqttQos.EXACTLY_ONCE).send().get(SOON, TimeUnit.SECONDS);
            Mqtt5AsyncClient sender = lasting(relay.port(), topic + "-from");
            List<CompletableFuture<Mqtt5PublishResult>> sent = new ArrayList<>();
            for (int i = 0; i < count; i++) {
                sent.add(sender.publishWith().topic(topic).qos(MqttQos.EXACTLY_ONCE).payload(("" + i).getBytes()).send());
                if (i % 10 == 0) Thread.sleep(10);
                if (i % 400 == 200) relay.cut();
            }
            for (CompletableFuture<Mqtt5PublishResult> each : sent) each.get(60, TimeUnit.SECONDS);
            for (long end = System.currentTimeMillis() + 60_000; got.size() < count && System.currentTimeMillis() < end; ) Thread.sleep(50);
            Thread.sleep(500);
            equal(new ArrayList<>(got), IntStream.range(0, count).mapToObj(String::valueOf).toList());
            sender.disconnect();
            receiver.disconnect();
        }
    }

    /** QoS 2 is exactly once and in order through a restart, and a shared subscription misses nothing. */
    private static void restart(String topic) throws Exception {
        List<String> got = Collections.synchronizedList(new ArrayList<>());
        Set<String> shared = ConcurrentHashMap.newKeySet();
        Mqtt5AsyncClient receiver = lasting(port, topic + "-to");
        receiver.publishes(MqttGlobalPublishFilter.ALL, message -> got.add(text(message)));
        receiver.subscribeWith().topicFilter(topic).qos(MqttQos.EXACTLY_ONCE).send().get(SOON, TimeUnit.SECONDS);
        Mqtt5AsyncClient worker = lasting(port, topic + "-worker");
        worker.publishes(MqttGlobalPublishFilter.ALL, message -> shared.add(text(message)));
        worker.subscribeWith().topicFilter("$share/crew/" + topic).qos(MqttQos.AT_LEAST_ONCE).send().get(SOON, TimeUnit.SECONDS);
        Mqtt5AsyncClient sender = lasting(port, topic + "-from");
        List<CompletableFuture<Mqtt5PublishResult>> sent = new ArrayList<>();
        Process restart = null;
        for (int after = 0; after < 100; Thread.sleep(20)) {
            if (sent.size() == 100) restart = new ProcessBuilder("sh", "-c", System.getenv("RESTART_GATEWAY")).inheritIO().start();
            if (restart != null && !restart.isAlive()) after++;
            sent.add(sender.publishWith().topic(topic).qos(MqttQos.EXACTLY_ONCE).payload(("" + sent.size()).getBytes()).send());
        }
        equal(restart.exitValue(), 0);
        int count = sent.size();
        for (CompletableFuture<Mqtt5PublishResult> each : sent) each.get(60, TimeUnit.SECONDS);
        long end = System.currentTimeMillis() + 60_000;
        while (Math.min(got.size(), shared.size()) < count && System.currentTimeMillis() < end) Thread.sleep(50);
        equal(new ArrayList<>(got), IntStream.range(0, count).mapToObj(String::valueOf).toList());
        equal(shared.size(), count);
        for (Mqtt5AsyncClient client : List.of(sender, receiver, worker)) client.disconnect();
    }

    private static Mqtt5AsyncClient lasting(int port, String clientId) throws Exception {
        Mqtt5AsyncClient client = MqttClient.builder().useMqttVersion5().identifier(clientId)
            .serverHost("127.0.0.1").serverPort(port)
            .automaticReconnect().initialDelay(50, TimeUnit.MILLISECONDS).maxDelay(200, TimeUnit.MILLISECONDS).applyAutomaticReconnect()
            .buildAsync();
        client.connectWith().cleanStart(false).sessionExpiryInterval(600).send().get(SOON, TimeUnit.SECONDS);
        return client;
    }
}
