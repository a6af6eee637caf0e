package troupe;

import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javax.security.auth.Subject;
import javax.security.auth.callback.CallbackHandler;
import org.apache.kafka.common.security.plain.PlainLoginModule;

/**
 * Logs in a Kerberos principal as the PLAIN user with its short name, for tests that only need an identity. Kafka's
 * harness starts MiniKdc only if the class name ends with Krb5LoginModule.
 */
public final class PlainKrb5LoginModule extends PlainLoginModule {
    /** The principals of the running MiniKdc. */
    public static final Set<String> PRINCIPALS = ConcurrentHashMap.newKeySet();

    /** Returns the principals as lines of a PLAIN users file. */
    static Stream<String> users() { return PRINCIPALS.stream().map(name -> shortName(name) + ":" + Wire.PASSWORD); }

    @Override
    public void initialize(Subject subject, CallbackHandler handler, Map<String, ?> state, Map<String, ?> options) {
        super.initialize(subject, handler, state,
            Map.of("username", shortName((String) options.get("principal")), "password", Wire.PASSWORD));
    }

    private static String shortName(String principal) { return principal.split("[/@]")[0]; }
}
