package combined

import (
	"context"
	"fmt"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const mirrorName = "standby"

func (c *cluster) createBackup(full bool) (backup.Report, error) {
	return command(c, func(ctx context.Context, n *node.Node) (backup.Report, error) {
		return n.Backups().Create(ctx, backup.CreateRequest{Full: full}, new(backup.Tracker))
	})
}

func (c *cluster) listBackups() ([]backup.PointInfo, error) {
	return command(c, func(ctx context.Context, n *node.Node) ([]backup.PointInfo, error) {
		return n.Backups().List(ctx)
	})
}

func (c *cluster) verifyBackup(r backup.VerifyRequest) (backup.Report, error) {
	return command(c, func(ctx context.Context, n *node.Node) (backup.Report, error) {
		return n.Backups().Verify(ctx, r, new(backup.Tracker))
	})
}

func (c *cluster) restoreBackup(r backup.RestoreRequest) (backup.Report, error) {
	return command(c, func(ctx context.Context, n *node.Node) (backup.Report, error) {
		return n.Backups().Restore(ctx, r, new(backup.Tracker))
	})
}

// createMirror succeeds if the mirror exists.
func (c *cluster) createMirror(o metadata.MirrorOptions) error {
	_, err := command(c, func(ctx context.Context, n *node.Node) (struct{}, error) {
		if n.Image().Mirrors[mirrorName] != nil {
			return struct{}{}, nil
		}
		d := mirror.Definition{Source: &metadata.MirrorSource{}, Options: &o}
		return struct{}{}, n.Mirrors().Create(ctx, mirrorName, d)
	})
	return err
}

func (c *cluster) pauseMirror(paused bool) error {
	_, err := command(c, func(ctx context.Context, n *node.Node) (struct{}, error) {
		return struct{}{}, n.Mirrors().SetPaused(ctx, mirrorName, paused)
	})
	return err
}

func (c *cluster) mirrorStatus() (mirror.Status, error) {
	return command(c, func(ctx context.Context, n *node.Node) (mirror.Status, error) {
		return n.Mirrors().Status(ctx, mirrorName)
	})
}

func (c *cluster) promoteMirror(o mirror.PromoteOptions) (mirror.Status, error) {
	return command(c, func(ctx context.Context, n *node.Node) (mirror.Status, error) {
		return n.Mirrors().Promote(ctx, mirrorName, o)
	})
}

// deleteMirror succeeds if the mirror does not exist.
func (c *cluster) deleteMirror() error {
	_, err := command(c, func(ctx context.Context, n *node.Node) (struct{}, error) {
		err := n.Mirrors().Delete(ctx, mirrorName)
		if _, missing := n.Image().FindMirror(mirrorName); missing != nil && fmt.Sprint(err) == missing.Error() {
			return struct{}{}, nil
		}
		return struct{}{}, err
	})
	return err
}

func (c *cluster) recopy(k source.Key) error {
	_, err := command(c, func(ctx context.Context, n *node.Node) (struct{}, error) {
		return struct{}{}, n.Mirrors().Recopy(ctx, mirrorName, k.Topic, k.Index)
	})
	return err
}
