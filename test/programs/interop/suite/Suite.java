package ledgermq.suite;

import java.util.Arrays;
import java.util.HashSet;
import java.util.Set;
import org.junit.runner.Description;
import org.junit.runner.JUnitCore;
import org.junit.runner.Request;
import org.junit.runner.manipulation.Filter;
import org.junit.runner.notification.Failure;
import org.junit.runner.notification.RunListener;

/** Runs the classes named and prints a line of TAP for each of their tests. `suite.leftOut`: names of tests that are not run, `Class.method`. */
public class Suite extends RunListener {
    private static final String PACKAGE = "org.apache.rocketmq.test.";
    private static final Set<String> leftOut =
        new HashSet<>(Arrays.asList(System.getProperty("suite.leftOut", "").split(",")));

    private Throwable failure;
    private long began;

    public static void main(String[] names) throws Exception {
        JUnitCore core = new JUnitCore();
        core.addListener(new Suite());
        for (String name : names)
            core.run(Request.aClass(Class.forName(PACKAGE + name)).filterWith(new Wanted()));
        // Clients that a test did not stop would keep the process.
        System.exit(0);
    }

    @Override
    public void testStarted(Description test) {
        failure = null;
        began = System.currentTimeMillis();
    }

    @Override
    public void testFailure(Failure failed) {
        failure = failed.getException();
        // A class fails without a start or an end of its own.
        if (!failed.getDescription().isTest()) testFinished(failed.getDescription());
    }

    @Override
    public void testFinished(Description test) {
        String verdict = failure == null ? "ok" : "not ok";
        String reason = failure == null ? System.currentTimeMillis() - began + " ms" : firstLine(failure);
        System.out.println("TAP " + verdict + " - " + nameOf(test) + " # " + reason);
        if (failure != null) failure.printStackTrace();
    }

    private static String nameOf(Description test) {
        String name = test.getClassName().substring(PACKAGE.length());
        return test.isTest() ? name + "." + test.getMethodName() : name;
    }

    private static String firstLine(Throwable failure) {
        return failure.toString().split("\n")[0];
    }

    private static class Wanted extends Filter {
        @Override
        public boolean shouldRun(Description test) {
            return !test.isTest() || !leftOut.contains(nameOf(test));
        }

        @Override
        public String describe() {
            return "what can be asked of a cluster in other processes";
        }
    }
}
