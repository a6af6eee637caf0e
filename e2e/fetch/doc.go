// Package fetch tests the integrity of Fetch responses, which are sent directly from reused read
// buffers. Consumers must receive the correct records even if they read slowly, disconnect early or
// request large amounts of data. With -race, brokers poison released buffers. E2E_LONG=1 extends
// the test to several minutes.
package fetch
