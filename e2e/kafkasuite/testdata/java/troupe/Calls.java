package troupe;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;

/** Helpers for calls that block or throw checked exceptions. */
final class Calls {
    static final int TIMEOUT_MS = 60_000;

    static <T> T unchecked(Callable<T> call) {
        try {
            return call.call();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            throw new IllegalStateException(e);
        }
    }

    /** Polls a condition until it is true, retrying I/O errors, for at most TIMEOUT_MS. */
    static void await(String description, Callable<Boolean> condition) {
        long start = System.nanoTime();
        unchecked(() -> {
            Exception last = null;
            while (TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - start) < TIMEOUT_MS) {
                try {
                    if (condition.call()) {
                        return null;
                    }
                } catch (IOException | UncheckedIOException e) {
                    last = e;
                }
                Thread.sleep(50);
            }
            throw new IllegalStateException("timed out waiting for " + description, last);
        });
    }
}
