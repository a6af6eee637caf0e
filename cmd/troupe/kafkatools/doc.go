// Package kafkatools is Kafka's shell scripts as commands: their flags in, their output out, and no
// Java, so that run-books and cron jobs go on as they are.
//
// A file holds one script. Those that reset an application, measure or verify have rooms below this
// one, and what all need is in java. What they print is what Kafka 4 prints where programs read it:
// names, tables, offsets. Errors are the project's own, with what to do next, and so are the exit
// codes: 1 for what failed, 2 for a wrong command line. A flag without effect here is not taken.
package kafkatools
