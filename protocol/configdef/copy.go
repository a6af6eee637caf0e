package configdef

// CopyPolicy determines whether a restore or a mirror applies a setting to another cluster (ADR 25).
// Every definition must select a policy with one of the functions in this file, or with readOnly,
// notApplicable or rejected. The zero value copies nothing, and TestEverySettingHasCopyPolicy
// fails for a definition that has it.
type CopyPolicy struct {
	Restore RestorePolicy
	Mirror  MirrorPolicy
}

// RestorePolicy is the handling of a setting by backups and restores. Regardless of the policy, a
// backup never contains a Secret setting.
type RestorePolicy int8

const (
	// RestoreOverride restores the value if it was set explicitly.
	RestoreOverride RestorePolicy = iota + 1
	// RestoreEffective also backs up the value that a topic inherits, because a different default in
	// the restored cluster could delete or reject records, or fill the local disks.
	RestoreEffective
	// OmitTemporary does not restore the value, because it may belong to one maintenance operation.
	OmitTemporary
	// OmitSiteSpecific does not restore the value, because it depends on the machines or the network.
	OmitSiteSpecific
)

// Restored reports whether a restore applies the setting.
func (p CopyPolicy) Restored() bool {
	return p.Restore == RestoreOverride || p.Restore == RestoreEffective
}

// MirrorPolicy is the handling of a source topic's setting by a mirror. Mirrors do not copy broker
// or group settings.
type MirrorPolicy int8

const (
	// MirrorNever leaves the setting to the destination.
	MirrorNever MirrorPolicy = iota + 1
	// MirrorIfDifferent overrides the setting whenever the effective values differ.
	MirrorIfDifferent
	// MirrorAlways overrides the setting even if the values are equal, so that a later change of the
	// local default cannot delete records that the source retains. The source must report a value.
	MirrorAlways
	// MirrorIfTiered copies the setting once, when the topic is created, if the source topic is tiered
	// and the destination has tiered storage.
	MirrorIfTiered
)

// Synchronized reports whether a mirror continuously copies the setting.
func (p CopyPolicy) Synchronized() bool {
	return p.Mirror == MirrorIfDifferent || p.Mirror == MirrorAlways
}

func withCopyPolicy(restore RestorePolicy, mirror MirrorPolicy, s Setting) Setting {
	s.Copy = CopyPolicy{Restore: restore, Mirror: mirror}
	return s
}

// portable marks a topic setting that is restored and mirrored.
func portable(s Setting) Setting { return withCopyPolicy(RestoreOverride, MirrorIfDifferent, s) }

// restorable marks a setting that is restored but not mirrored.
func restorable(s Setting) Setting { return withCopyPolicy(RestoreOverride, MirrorNever, s) }

// temporary marks a setting that operators change for one maintenance operation. It is not copied.
func temporary(s Setting) Setting { return withCopyPolicy(OmitTemporary, MirrorNever, s) }

// siteSpecific marks a setting that depends on the machines or the network. It is not copied.
func siteSpecific(s Setting) Setting { return withCopyPolicy(OmitSiteSpecific, MirrorNever, s) }
