// Package fetch holds a test of what consumers are sent. Records leave a broker from where they
// were read, and that memory is used again: a consumer that is slow, leaves in the middle or asks
// for much at once must see the records that were written, and never those of somebody else. With
// the race detector (go test -race) brokers spoil what is given back, and with E2E_LONG=1 the test
// takes minutes.
package fetch
