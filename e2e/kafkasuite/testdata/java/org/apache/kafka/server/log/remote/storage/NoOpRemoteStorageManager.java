package org.apache.kafka.server.log.remote.storage;

/** Replaces an unpublished plugin. Tests use only its name, which NodeConfig drops. */
public final class NoOpRemoteStorageManager {}
