package ledgermq.interop;

/** One behaviour that a RocketMQ client may rely on. It fails by throwing. */
public interface Scenario {
    void run(Kit kit) throws Exception;

    /** Returns the scenario's timeout. */
    default int limitSeconds() {
        return 180;
    }

    /** Whether it measures time or disturbs the cluster, so that no other scenario may run meanwhile. */
    default boolean isExclusive() {
        return false;
    }

    /** Returns the option without which it is skipped, or null. */
    default String needs() {
        return null;
    }

    /** Returns why this client cannot run it against any broker, or null. */
    default String unsupported() {
        return null;
    }

    /** The package is the group: ledgermq.interop.basic.SendSync is basic/send-sync. */
    default String group() {
        String pack = getClass().getPackageName();
        return pack.substring(pack.lastIndexOf('.') + 1);
    }

    default String name() {
        return getClass().getSimpleName().replaceAll("([a-z0-9])([A-Z])", "$1-$2").toLowerCase();
    }
}
