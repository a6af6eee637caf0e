package troupe;

import java.util.concurrent.atomic.AtomicReference;
import java.util.regex.Pattern;

/**
 * Thrown when a test needs a Kafka internal, plugin or feature level that Troupe lacks. The test fails unless
 * exclusions.txt lists the requirement. This is an Error so that retry loops in tests do not swallow it.
 */
public final class UnmetRequirement extends Error {
    private static final Pattern MISSING_METHOD =
        Pattern.compile(" kafka\\.server\\.((?:KafkaBroker|BrokerServer|ControllerServer)\\.\\w+)\\(");

    /** The latest instance in the current test. A test that catches it and continues must not count as passed. */
    static final AtomicReference<UnmetRequirement> LATEST = new AtomicReference<>();

    public UnmetRequirement(String name) {
        super(name);
        LATEST.set(this);
    }

    /** Returns the name of the requirement that caused a failure, or "" if the failure has another cause. */
    static String causing(Throwable failure) {
        for (var cause = failure; cause != null; cause = cause.getCause()) {
            if (cause instanceof UnmetRequirement) {
                return cause.getMessage();
            }
            var method = MISSING_METHOD.matcher(String.valueOf(cause.getMessage()));
            if (cause instanceof NoSuchMethodError && method.find()) {
                return method.group(1);
            }
        }
        return "";
    }
}
