// Package mixedload is the load of an ordinary day, all at once: a producer at a steady rate, a group
// whose members read what it writes and commit their offsets, and a reader who catches up from the
// start of the log now and then. A short one is a row beside Kafka; a long one shows whether
// latency drifts or stalls as logs grow, are trimmed and their space is given back.
package mixedload
