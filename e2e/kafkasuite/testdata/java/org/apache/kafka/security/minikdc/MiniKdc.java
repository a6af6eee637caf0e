package org.apache.kafka.security.minikdc;

import java.io.File;
import java.util.Properties;
import troupe.UnmetRequirement;

/** Replaces Kafka's test Kerberos server, which all SASL tests load but only GSSAPI tests construct. */
public class MiniKdc {
    public MiniKdc(Properties config, File directory) { throw new UnmetRequirement("GSSAPI"); }

    public static Properties createConfig() { return new Properties(); }
}
