// Package member provides the types shared by the group protocols: client identity and limits,
// session timers, subscriptions, partition assignments, their __consumer_offsets record encodings,
// and memory accounting.
package member
