package troupe;

import java.io.File;
import java.nio.file.Files;
import java.security.KeyStore;
import java.util.Base64;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;

/** Converts JKS stores to PEM files. Other formats are left unchanged. */
final class KeyStores {
    private static final Pattern LOCATION = Pattern.compile("(.*ssl\\.)(keystore|truststore)\\.location");

    static void convertToPem(Map<String, String> settings) throws Exception {
        for (String name : List.copyOf(settings.keySet())) {
            var match = LOCATION.matcher(name);
            if (match.matches()) {
                convert(settings, match.group(1), match.group(2));
            }
        }
    }

    private static void convert(Map<String, String> settings, String prefix, String kind) throws Exception {
        String base = prefix + kind;
        if (!settings.getOrDefault(base + ".type", "JKS").equals("JKS")) {
            return;
        }
        settings.put(base + ".type", "PEM");
        String password = settings.remove(base + ".password");
        var store = KeyStore.getInstance(new File(settings.remove(base + ".location")), password.toCharArray());
        var text = new StringBuilder();
        for (String alias : Collections.list(store.aliases())) {
            if (kind.equals("truststore")) {
                text.append(pem("CERTIFICATE", store.getCertificate(alias).getEncoded()));
            } else if (store.isKeyEntry(alias)) {
                String keyPassword = Objects.requireNonNullElse(settings.remove(prefix + "key.password"), password);
                text.append(pem("PRIVATE KEY", store.getKey(alias, keyPassword.toCharArray()).getEncoded()));
                for (var certificate : store.getCertificateChain(alias)) {
                    text.append(pem("CERTIFICATE", certificate.getEncoded()));
                }
            }
        }
        settings.put(base + ".location", Files.writeString(Files.createTempFile(kind, ".pem"), text).toString());
    }

    private static String pem(String label, byte[] der) {
        String body = Base64.getMimeEncoder(64, new byte[] {'\n'}).encodeToString(der);
        return "-----BEGIN " + label + "-----\n" + body + "\n-----END " + label + "-----\n";
    }
}
