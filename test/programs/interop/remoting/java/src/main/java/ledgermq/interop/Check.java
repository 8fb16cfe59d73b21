package ledgermq.interop;

import java.time.Duration;
import java.util.Collection;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;

/** Assertions whose messages state the expected and the actual value. */
public final class Check {
    private Check() { }

    public interface Action {
        void run() throws Exception;
    }

    public static void that(boolean holds, String expectation, Object... args) {
        if (!holds) {
            throw new AssertionError("expected " + String.format(expectation, args));
        }
    }

    /** Whole numbers are equal by value, whatever their width. */
    public static void equal(String what, Object expected, Object actual) {
        if (!Objects.equals(widen(expected), widen(actual))) {
            throw new AssertionError(what + ": expected " + shorten(expected) + ", got " + shorten(actual));
        }
    }

    private static Object widen(Object value) {
        return value instanceof Integer || value instanceof Short ? (Object) ((Number) value).longValue() : value;
    }

    public static void between(String what, long low, long high, long actual) {
        if (actual < low || actual > high) {
            throw new AssertionError(what + ": expected " + low + " to " + high + ", got " + actual);
        }
    }

    /** Polls until the condition holds; an exception counts as "not yet". */
    public static void eventually(String what, int seconds, Callable<Boolean> holds) throws InterruptedException {
        long end = System.nanoTime() + Duration.ofSeconds(seconds).toNanos();
        Exception last = null;
        do {
            try {
                if (holds.call()) {
                    return;
                }
                last = null;
            } catch (InterruptedException e) {
                throw e;
            } catch (Exception e) {
                last = e;
            }
            Thread.sleep(100);
        } while (System.nanoTime() < end);
        throw new AssertionError("expected within " + seconds + " s: " + what + (last == null ? "" : "; last response: " + last));
    }

    /** Checks that the action is rejected with this response code, and returns the remark. */
    public static String rejected(String what, int code, Action action) throws Exception {
        return rejected(what, Set.of(code), action);
    }

    /** The same where versions of RocketMQ differ. */
    public static String rejected(String what, Set<Integer> codes, Action action) throws Exception {
        try {
            action.run();
        } catch (MQBrokerException e) {
            that(codes.contains(e.getResponseCode()), "%s to be rejected with response code %s, got %d (%s)", what, codes, e.getResponseCode(), e.getErrorMessage());
            return e.getErrorMessage();
        } catch (MQClientException e) {
            int got = e.getResponseCode();
            if (e.getCause() instanceof MQBrokerException) {
                return rejected(what, codes, () -> {
                    throw (MQBrokerException) e.getCause();
                });
            }
            that(codes.contains(got), "%s to be rejected with response code %s, got %d (%s)", what, codes, got, e.getErrorMessage());
            return e.getErrorMessage();
        }
        throw new AssertionError(what + ": expected a rejection with code " + codes + ", got success");
    }

    /** Checks that each expected key arrived exactly once, and no other. */
    public static void exactlyOnce(String what, Collection<String> expected, Collection<String> actual) {
        Map<String, Integer> seen = new TreeMap<>();
        actual.forEach(key -> seen.merge(key, 1, Integer::sum));
        TreeSet<String> missing = new TreeSet<>(expected);
        missing.removeAll(seen.keySet());
        TreeSet<String> unexpected = new TreeSet<>(seen.keySet());
        unexpected.removeAll(expected);
        TreeMap<String, Integer> duplicated = new TreeMap<>(seen);
        duplicated.values().removeIf(times -> times == 1);
        if (!missing.isEmpty() || !unexpected.isEmpty() || !duplicated.isEmpty()) {
            throw new AssertionError(what + ": expected " + expected.size() + " messages once each; missing " + shorten(missing)
                + ", duplicated " + shorten(duplicated) + ", unexpected " + shorten(unexpected));
        }
    }

    static String shorten(Object value) {
        String text = String.valueOf(value);
        return text.length() <= 240 ? text : text.substring(0, 240) + "… (" + text.length() + " characters)";
    }
}
