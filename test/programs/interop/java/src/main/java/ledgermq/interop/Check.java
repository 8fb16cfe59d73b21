package ledgermq.interop;

import java.util.Objects;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

/** Expectations of a scenario; a failed one is an AssertionError with both sides. */
final class Check {
    private static final long PATIENCE_MS = TimeUnit.SECONDS.toMillis(40);
    private static final long LOOK_MS = 20;

    static void equal(Object wanted, Object found, String what) {
        if (!Objects.equals(wanted, found)) {
            throw new AssertionError(what + ": wanted " + wanted + ", found " + found);
        }
    }

    static void holds(boolean condition, String what) {
        if (!condition) throw new AssertionError(what);
    }

    /** Waits for what clients do in threads of their own. */
    static void until(BooleanSupplier condition, Supplier<String> state) throws InterruptedException {
        long end = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(PATIENCE_MS);
        while (!condition.getAsBoolean()) {
            if (System.nanoTime() > end) {
                throw new AssertionError("not within " + PATIENCE_MS + " ms: " + state.get());
            }
            Thread.sleep(LOOK_MS);
        }
    }

    private Check() {}
}
