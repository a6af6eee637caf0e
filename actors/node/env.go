package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/dirsync"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/restoremark"
	"github.com/troupe-mq/troupe/storage/wal"
)

// Env provides a node's clock, storage, network and client server. The node accesses these only
// through Env and blocks only through its Runtime, so the simulator can run the production code
// unchanged.
type Env struct {
	actors.Runtime
	Store func(Config) (storage.Store, error)
	// QuarantineStore replaces an unreadable or displaced store with an empty store that contains
	// only the initial node record. It returns the new path of the old store.
	QuarantineStore func(c Config, cause error, initial storage.Node) (path string, err error)
	Writer          func(storage.Store, groupcommit.Options) GroupCommitWriter
	Host            func(actors.Options) Host
	Transport       func(transport.Options) (transport.Transport, error)
	Server          func(server.Options) (Server, error)
	// File returns a small file of the data directory, which is outside the store.
	File func(c Config, name string) File
	// DialMirror connects to the source of a mirror.
	DialMirror source.Dialer
	// Bucket, if set, replaces objstore.Open. It is called for object.store.url and
	// backup.source.url, if they are set.
	Bucket func(ctx context.Context, url string) (objstore.Bucket, error)
	// DiskID, if set, returns a value that differs in a copy of the open store, or is empty.
	DiskID func(Config) string
	// ReadRestores and WriteRestores, if set, persist the restore record of a data directory.
	ReadRestores  func(dir string) (restoremark.Record, error)
	WriteRestores func(dir string, r restoremark.Record) error
	// ProbeDisk, if set, replaces the write that measures disk latency. It blocks for one sync.
	ProbeDisk func()
	// ScratchFiles allows temporary files in the data directory. Otherwise, their data stays in memory.
	ScratchFiles bool
	// PropagatePanics lets a panic in a task or timer reach the Runtime instead of Config.Fatal.
	PropagatePanics bool
}

// GroupCommitWriter is the interface of the writer in package groupcommit, which the simulator
// replaces.
type GroupCommitWriter interface {
	Write(groupcommit.Write)
	WriteAll([]groupcommit.Write)
	// UnwrittenBytes returns the entry bytes not yet on disk. Queued returns the writes waiting for
	// the next group commit, and CommitElapsed the duration of the commit in progress.
	UnwrittenBytes() int64
	Queued() (writes int, bytes int64)
	CommitElapsed() time.Duration
	Close()
}

// File is a file that is read and replaced as a whole.
type File = replicamgr.File

// Host runs the node's actors.
type Host interface {
	actors.Host
	// MailboxDelay returns the current wait of actors for the CPU.
	MailboxDelay() time.Duration
	Shutdown()
}

// Server accepts Kafka client connections. It binds its listeners on creation and serves them after
// Start.
type Server interface {
	Start()
	// Addresses returns the bound addresses in configuration order, or nil if the server has no
	// sockets.
	Addresses() []net.Addr
	// Stats returns the server's cumulative statistics.
	Stats() server.Stats
	// Clients returns up to limit connections that match filter. See server.Server.
	Clients(filter string, limit int) []server.Client
	// HTTPMemory returns the budgets that share the request memory. See server.Server.
	HTTPMemory() server.HTTPMemory
	// CloseConnections disconnects all clients, which may then reconnect.
	CloseConnections()
	Close() error
}

// DefaultEnv returns the production environment: goroutines, Badger, gRPC and sockets.
func DefaultEnv() Env {
	return Env{
		Runtime: actors.Goroutines{},
		Store:   openBadger,
		QuarantineStore: func(c Config, cause error, initial storage.Node) (string, error) {
			return badger.Quarantine(storeDir(c), cause, initial)
		},
		Writer:     func(s storage.Store, o groupcommit.Options) GroupCommitWriter { return groupcommit.New(s, o) },
		Host:       func(o actors.Options) Host { return actors.NewSystem(o) },
		Transport:  newTransport,
		Server:     listen,
		File:       func(c Config, name string) File { return localFile(filepath.Join(c.Dir, name)) },
		DialMirror: source.Dial,
		DiskID:     func(c Config) string { return files.Identity(storeDir(c)) },

		ReadRestores:  restoremark.Read,
		WriteRestores: restoremark.Write,
		ScratchFiles:  true,
	}
}

func newTransport(o transport.Options) (transport.Transport, error) {
	r, err := transport.New(o)
	if err != nil {
		return nil, err // avoid returning a typed nil in the interface
	}
	return r, nil
}

func listen(o server.Options) (Server, error) {
	s, err := server.Listen(o)
	if err != nil {
		return nil, err
	}
	return s, nil
}

// localFile is the path of a File.
type localFile string

// Read implements File.
func (path localFile) Read() ([]byte, error) {
	data, err := os.ReadFile(string(path))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

// Write implements File.
func (path localFile) Write(data []byte) error {
	if data == nil {
		return os.RemoveAll(string(path))
	}
	return dirsync.ReplaceFile(string(path), data)
}

// scratchDir returns the directory for temporary files, or "" if the node cannot use any.
func (b *builder) scratchDir() string {
	if !b.env.ScratchFiles {
		return ""
	}
	return b.config.Dir
}

func storeDir(c Config) string { return filepath.Join(c.Dir, "store") }

func openBadger(c Config) (storage.Store, error) {
	hasOtherNodes := len(c.seeds()) > 0 || len(c.Peers) >= 2
	store, err := wal.Open(badger.Options{
		Dir:          storeDir(c),
		Logger:       c.Logger,
		Fatal:        c.Fatal,
		OnProgress:   c.OnStartupProgress,
		BallastBytes: c.Disk.BallastBytes,
		Watermarks:   c.Disk.Watermarks,

		Irreplaceable:    !hasOtherNodes,
		MaxIODepth:       c.concurrency().ioDepth,
		DisableExtents:   c.Disk.DisableExtents,
		ErasureDeadline:  c.Disk.ErasureDeadline,
		WriteBufferBytes: memshare.WriteBuffer.Of(c.Memory),
	})
	if err != nil {
		return nil, fmt.Errorf("open the data directory %s: %w", c.Dir, err)
	}
	return store, nil
}
