// Package javacompat translates Java client properties to franz-go options and implements the Java
// number, date and duration formats that Kafka's scripts use.
package javacompat
