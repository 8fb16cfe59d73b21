package ledgermq.interop;

import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;

/** Runs the chosen scenarios, exclusive ones last and one at a time, and prints TAP. */
public final class Runner {
    private static final PrintStream OUT = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    private final Options options;
    private final AtomicInteger number = new AtomicInteger();
    private final AtomicInteger failures = new AtomicInteger();

    private Runner(Options options) {
        this.options = options;
    }

    public static void main(String[] args) throws Exception {
        Options options = Options.parse(args);
        List<Scenario> chosen = choose(options.wanted);
        if (options.list) {
            chosen.forEach(scenario -> OUT.println(scenario.group() + "/" + scenario.name()
                + (scenario.needs() == null ? "" : " (needs --" + scenario.needs() + ")")));
            return;
        }
        System.exit(new Runner(options).run(chosen) == 0 ? 0 : 1);
    }

    private static List<Scenario> choose(List<String> wanted) {
        List<Scenario> chosen = Catalog.all().stream()
            .filter(scenario -> wanted.stream().anyMatch(want -> want.equals(scenario.group()) || want.equals(scenario.name())
                || want.equals(scenario.group() + "/" + scenario.name())
                || want.equals("everything")
                || want.equals("all") && !Catalog.OPTIONAL.contains(scenario.group())))
            .collect(Collectors.toList());
        if (chosen.isEmpty()) {
            throw new IllegalArgumentException("no scenario is called " + wanted);
        }
        return chosen;
    }

    private int run(List<Scenario> chosen) throws InterruptedException {
        List<Scenario> repeated = new ArrayList<>();
        for (int i = 0; i < options.repeat; i++) {
            repeated.addAll(chosen);
        }
        OUT.println("TAP version 13");
        OUT.println("1.." + repeated.size());
        ConcurrentLinkedQueue<Scenario> quiet = repeated.stream().filter(s -> !s.isExclusive()).collect(Collectors.toCollection(ConcurrentLinkedQueue::new));
        List<Thread> workers = new ArrayList<>();
        for (int i = 0; i < options.jobs; i++) {
            Thread worker = new Thread(() -> {
                for (Scenario next = quiet.poll(); next != null; next = quiet.poll()) {
                    runOne(next);
                }
            });
            worker.start();
            workers.add(worker);
        }
        for (Thread worker : workers) {
            worker.join();
        }
        repeated.stream().filter(Scenario::isExclusive).forEach(this::runOne);
        OUT.println("# " + options.label + ": " + repeated.size() + " scenarios, " + failures.get() + " failed");
        return failures.get();
    }

    private void runOne(Scenario scenario) {
        if (scenario.needs() != null && options.value(scenario.needs()) == null) {
            print(scenario, "ok", "SKIP needs --" + scenario.needs(), List.of());
            return;
        }
        if (scenario.unsupported() != null) {
            print(scenario, "ok", "SKIP " + scenario.unsupported(), List.of());
            return;
        }
        Kit kit = new Kit(options);
        Throwable[] thrown = new Throwable[1];
        Thread body = new Thread(() -> {
            try {
                scenario.run(kit);
            } catch (Throwable e) {
                thrown[0] = e;
            }
        }, scenario.name());
        body.setDaemon(true);
        long start = System.nanoTime();
        body.start();
        try {
            body.join(scenario.limitSeconds() * 1000L);
            if (body.isAlive()) {
                thrown[0] = new AssertionError("expected an end within " + scenario.limitSeconds() + " s, still at " + where(body.getStackTrace()));
                body.interrupt();
            }
        } catch (InterruptedException e) {
            thrown[0] = e;
        }
        double seconds = (System.nanoTime() - start) / 1e9;
        Thread closer = new Thread(kit::close);
        closer.setDaemon(true);
        closer.start();
        try {
            closer.join(10_000);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
        if (thrown[0] == null) {
            print(scenario, "ok", String.format(Locale.ROOT, "%.1fs", seconds), kit.notes());
        } else {
            failures.incrementAndGet();
            if (options.trace) {
                thrown[0].printStackTrace();
            }
            print(scenario, "not ok", reason(thrown[0]), kit.notes());
        }
    }

    private static String reason(Throwable thrown) {
        String text = thrown instanceof AssertionError ? thrown.getMessage() : thrown + " at " + where(thrown.getStackTrace());
        return String.valueOf(text).replaceAll("\\s+", " ").replace("#", "\\#");
    }

    private static String where(StackTraceElement[] stack) {
        for (StackTraceElement frame : stack) {
            if (frame.getClassName().startsWith("ledgermq.") && !frame.getClassName().equals(Kit.class.getName())) {
                return frame.getFileName() + ":" + frame.getLineNumber();
            }
        }
        return "an unknown location";
    }

    private synchronized void print(Scenario scenario, String result, String comment, List<String> notes) {
        OUT.println(result + " " + number.incrementAndGet() + " - " + scenario.group() + "/" + scenario.name() + " # " + comment);
        notes.forEach(note -> OUT.println("#   " + note));
    }
}
