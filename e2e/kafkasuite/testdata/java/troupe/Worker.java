package troupe;

import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import org.junit.platform.commons.annotation.Testable;
import org.junit.platform.commons.support.AnnotationSupport;
import org.junit.platform.commons.support.HierarchyTraversalMode;
import org.junit.platform.commons.support.ReflectionSupport;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * Runs test methods for the Go runner. Each line on standard input names a method. The worker writes one JSON line to
 * standard output per invocation, then a line with "done". The fields match the event type in worker_test.go.
 */
public final class Worker implements TestExecutionListener {
    private static final PrintStream EVENTS = System.out;
    private static final ObjectMapper JSON = new ObjectMapper();
    /** The log directory of the current test method. */
    static volatile Path logDir;
    static volatile String currentTest;

    public static void main(String[] args) throws Exception {
        ProcessHandle.current().parent().ifPresent(runner -> runner.onExit().thenRun(Worker::exit));
        RsaKeyCache.install();
        var launcher = LauncherFactory.create();
        var stderr = System.err;
        var input = new Scanner(System.in);
        while (input.hasNextLine()) {
            String test = input.nextLine();
            currentTest = test;
            logDir = Files.createDirectories(Path.of(args[0], test));
            System.setProperty("troupe.log.dir", logDir.toString());
            try (var log = new PrintStream(logDir.resolve("test.log").toFile())) {
                System.setOut(log);
                System.setErr(log);
                try {
                    launcher.execute(request(test), new Worker());
                } catch (Exception | LinkageError e) {
                    reportFailure(test, e);
                }
            } finally {
                System.setErr(stderr);
            }
            // Leaked clients could connect to the nodes of a later test.
            boolean leaked = Thread.getAllStackTraces().keySet().stream().anyMatch(thread -> thread.getName()
                .matches(".*(kafka-.*-thread|consumer_background|StreamThread|event-handler|executor-).*"));
            emit(Map.of("done", true, "restart", leaked));
        }
        exit();
    }

    @Override
    public void executionStarted(TestIdentifier id) { System.out.println("=== " + id.getDisplayName()); }

    @Override
    public void executionSkipped(TestIdentifier id, String reason) {
        report(id.getDisplayName(), "skipped", reason, "");
    }

    @Override
    public void executionFinished(TestIdentifier id, TestExecutionResult result) {
        RsaKeyCache.rewind();
        boolean started = TroupeCluster.all().stream().anyMatch(TroupeCluster::hasStarted);
        var crashes = List.copyOf(TroupeCluster.all()).stream().flatMap(c -> c.close().stream()).toList();
        String name = id.getDisplayName();
        // Brokers start concurrently, so one can still throw after its test has failed. That is no further invocation.
        Throwable caught = UnmetRequirement.LATEST.getAndSet(null);
        Throwable failure = result.getThrowable().orElse(id.isTest() ? caught : null);
        if (!crashes.isEmpty()) {
            result.getThrowable().ifPresent(Throwable::printStackTrace);
            report(name, "failed", crashes.get(0), "");
        } else if (result.getStatus() == TestExecutionResult.Status.ABORTED) {
            report(name, "skipped", String.valueOf(failure), "");
        } else if (failure != null) {
            reportFailure(name, failure);
        } else if (id.isTest()) {
            report(name, started ? "passed" : "skipped", started ? "" : "the test used no node", "");
        }
    }

    private static LauncherDiscoveryRequest request(String test) throws ClassNotFoundException {
        int dot = test.lastIndexOf('.');
        var type = Class.forName(test.substring(0, dot));
        var methods = ReflectionSupport.findMethods(type,
            m -> m.getName().equals(test.substring(dot + 1)) && AnnotationSupport.isAnnotated(m, Testable.class),
            HierarchyTraversalMode.TOP_DOWN);
        return LauncherDiscoveryRequestBuilder.request()
            .selectors(methods.stream().map(m -> DiscoverySelectors.selectMethod(type, m)).toList()).build();
    }

    private static void reportFailure(String name, Throwable failure) {
        failure.printStackTrace();
        Throwable root = failure;
        while (root.getCause() != null) {
            root = root.getCause();
        }
        String message = failure.toString();
        if (!message.contains(root.toString())) {
            message += ": " + root;
        }
        report(name, "failed", message, UnmetRequirement.causing(failure));
    }

    private static void report(String name, String status, String message, String needs) {
        String summary = message.substring(0, Math.min(message.length(), 400)).replaceAll("\\s+", " ");
        emit(Map.of("name", name, "status", status, "message", summary, "needs", needs));
    }

    private static void emit(Map<String, Object> event) {
        EVENTS.println(Calls.unchecked(() -> JSON.writeValueAsString(event)));
    }

    private static void exit() {
        ProcessHandle.current().descendants().forEach(ProcessHandle::destroyForcibly);
        Runtime.getRuntime().halt(0);
    }
}
