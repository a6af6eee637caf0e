//go:build qualify && linux

package qualify

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The step procedure is one transaction. The full replica identity adds the previous row to each
// change event.
const databaseSchema = `
CREATE TABLE orders (id serial PRIMARY KEY, account int, amount int);
ALTER TABLE orders REPLICA IDENTITY FULL;
CREATE PROCEDURE step() LANGUAGE sql AS $$
  INSERT INTO orders (account, amount) VALUES (random() * 15, 1 + random() * 1000);
  UPDATE orders SET amount = amount + 1 WHERE id = (SELECT lastval() / 2);
  DELETE FROM orders WHERE id = (SELECT lastval() - 3) AND id % 5 = 0;
$$;
INSERT INTO orders (account, amount) SELECT n % 16, n FROM generate_series(1, 100) n;`

// database is a private PostgreSQL server.
type database struct {
	r         *run
	bin, port string
}

type order struct{ ID, Account, Amount int }

func (r *run) startDatabase() *database {
	d := &database{r: r, bin: r.findPostgres(), port: strconv.Itoa(cluster.FreeRange(r, 1))}
	dir, err := os.MkdirTemp("", "troupe-qualify-postgres-")
	r.must("create the database directory", err)
	r.Cleanup(func() { r.must("delete the database", os.RemoveAll(dir)) })
	var owner *syscall.Credential
	if os.Getuid() == 0 { // PostgreSQL does not run as root
		const nobody = 65534
		owner = &syscall.Credential{Uid: nobody, Gid: nobody}
		r.must("change the owner of the database", os.Chown(dir, nobody, nobody))
	}
	start := func(name string, args ...string) *process {
		cmd := exec.Command(filepath.Join(d.bin, name), append(args, "-D", dir)...)
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: owner}
		return r.startProcess(name, cmd)
	}
	start("initdb", "-U", "postgres", "--auth=trust", "--no-sync", "--no-locale", "--encoding=UTF8").requireSuccess()
	server := start("postgres", "-h", "127.0.0.1", "-p", d.port, "-k", "", "--fsync=off", "--wal_level=logical",
		"--wal_sender_timeout=0")
	r.Cleanup(func() { server.stop(syscall.SIGQUIT) })
	r.await("start PostgreSQL", func(ctx context.Context) error {
		server.requireRunning()
		return exec.CommandContext(ctx, d.psql(), d.url(), "-Xc", "SELECT 1").Run()
	})
	d.query(databaseSchema)
	r.report.software = append(r.report.software, "PostgreSQL "+d.query("SHOW server_version"))
	return d
}

// findPostgres returns the directory of the server programs, which Debian does not add to PATH.
func (r *run) findPostgres() string {
	if path, err := exec.LookPath("initdb"); err == nil {
		path, err = filepath.EvalSymlinks(path)
		r.must("find PostgreSQL", err)
		return filepath.Dir(path)
	}
	paths, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb") // fails only for a bad pattern
	if len(paths) == 0 {
		r.Fatal("initdb is not on PATH; install PostgreSQL (Debian: apt-get install postgresql)")
	}
	return filepath.Dir(paths[len(paths)-1])
}

func (d *database) psql() string { return filepath.Join(d.bin, "psql") }
func (d *database) url() string  { return "postgresql://postgres@127.0.0.1:" + d.port }

func (d *database) query(sql string) string { return d.r.execute(d.psql(), d.url(), "-XAtc", sql) }

// startWriter commits five transactions per second.
func (d *database) startWriter() (stop func()) {
	cmd := exec.Command(d.psql(), d.url(), "-Xq", "--set=ON_ERROR_STOP=1")
	in, err := cmd.StdinPipe()
	d.r.must("connect to psql", err)
	p := d.r.startProcess("psql", cmd)
	stopWrites := d.r.repeat("write to PostgreSQL", 200*time.Millisecond, func(context.Context) error {
		_, err := io.WriteString(in, "CALL step();\n")
		return err
	})
	return func() {
		stopWrites()
		in.Close()
		p.requireSuccess()
	}
}

// readOrders returns the table by ID.
func (d *database) readOrders() (orders map[int]order) {
	text := d.query("SELECT json_object_agg(id, orders) FROM orders")
	d.r.must("decode the orders", json.Unmarshal([]byte(text), &orders))
	return orders
}

// saveSlot copies Debezium's replication slot, so that it can resume from this position twice.
func (d *database) saveSlot() {
	d.query("SELECT pg_copy_logical_replication_slot('debezium', 'saved')")
}

func (d *database) restoreSlot() {
	polltest.Until(d.r, "wait for the release of the replication slot", func() bool {
		return d.query("SELECT count(*) FROM pg_replication_slots WHERE active") == "0"
	})
	d.query("SELECT pg_drop_replication_slot('debezium')")
	d.query("SELECT pg_copy_logical_replication_slot('saved', 'debezium')")
}
