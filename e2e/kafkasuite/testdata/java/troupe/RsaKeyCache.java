package troupe;

import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.KeyPairGeneratorSpi;
import java.security.Provider;
import java.security.SecureRandom;
import java.security.Security;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;

/**
 * Reuses RSA key pairs across tests. Kafka generates keys for every cluster, even without TLS, which takes more CPU
 * time than most tests. Keys within one test are distinct.
 */
public final class RsaKeyCache extends KeyPairGeneratorSpi {
    private record Slot(int bits, int index) {}

    private static final Map<Slot, KeyPair> KEYS = new ConcurrentHashMap<>();
    private static final AtomicInteger NEXT = new AtomicInteger();
    private int bits = 2048;

    static void install() {
        var provider = new Provider("RsaKeyCache", "1", "cached test keys") {};
        provider.put("KeyPairGenerator.RSA", RsaKeyCache.class.getName());
        Security.insertProviderAt(provider, 1);
    }

    /** Releases all keys for the next test. */
    static void rewind() { NEXT.set(0); }

    @Override
    public void initialize(int bits, SecureRandom random) { this.bits = bits; }

    @Override
    public KeyPair generateKeyPair() {
        return KEYS.computeIfAbsent(new Slot(bits, NEXT.getAndIncrement()), slot -> {
            var generator = Calls.unchecked(() -> KeyPairGenerator.getInstance("RSA", "SunRsaSign"));
            generator.initialize(bits);
            return generator.generateKeyPair();
        });
    }
}
