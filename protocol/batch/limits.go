package batch

// MaxBytes is the maximum size of a stored record batch: 60 MiB minus the header of the Raft entry
// that contains the batch. It is the upper limit of the max.message.bytes topic setting.
const MaxBytes = 60<<20 - 24

// BaseMaxBytes is the batch size that every node can store, regardless of its memory.
const BaseMaxBytes = 32<<20 - 24
