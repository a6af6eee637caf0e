package org.apache.kafka.security.minikdc;

import java.io.File;
import java.util.List;
import java.util.Properties;
import troupe.PlainKrb5LoginModule;

/** Replaces Kafka's test Kerberos server. Its principals become PLAIN users. */
public class MiniKdc {
    public MiniKdc(Properties config, File directory) {}

    public static Properties createConfig() { return new Properties(); }

    public void start() {}

    public void createPrincipal(File keytab, List<String> names) { PlainKrb5LoginModule.PRINCIPALS.addAll(names); }

    public void stop() { PlainKrb5LoginModule.PRINCIPALS.clear(); }
}
