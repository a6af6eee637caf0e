package registry

import (
	"cmp"
	"slices"

	"github.com/google/uuid"
)

// MergeOptions are the parameters of a Merge command in addition to the version.
type MergeOptions struct {
	Deleted bool `json:"deleted,omitzero"` // the version is soft-deleted in its origin
	// NewSubject means that an earlier command of the same merge created or undeleted the subject.
	NewSubject bool `json:"newSubject,omitzero"`
	// Related means that one registry is a copy of the other, so that an ID that this registry has
	// permanently deleted identified the same schema.
	Related bool `json:"related,omitzero"`
	// Restore reverts this registry's deletions. See Origin.Restore.
	Restore bool `json:"restore,omitzero"`
	// History identifies the newest versions of the subject in the origin.
	History []uuid.UUID `json:"history,omitzero"`
}

// MergeEffect describes the change that a Merge command made. It is empty if nothing changed.
type MergeEffect string

// Effects of a Merge command.
const (
	AddedSubject MergeEffect = "subject"
	AddedVersion MergeEffect = "version"
)

// merge adds a version of another registry, unless the subject already has its ID. It fails with
// IDMismatch if the ID has, or may have had, another meaning.
func (d *decision) merge() error {
	context, name := SplitSubject(d.Subject)
	if name == "" || context == globalScope || d.ID < 0 || d.Version < 1 {
		return Errorf(InvalidSubject, "Cannot merge version %d of subject '%s' with ID %d", d.Version, d.Subject, d.ID)
	}

	v := &Version{Subject: d.Subject, Number: d.Version, ID: d.ID, GUID: d.GUID, Schema: d.Schema.withDefaults()}
	if err := d.identifyMerged(v); err != nil {
		return err
	}

	d.result.Version = d.state.ByIDInSubject(v.ID, v.Subject)
	if same := d.state.versionAt(v.key()); same != nil && same.ID == v.ID {
		d.result.Version = same
	}
	if d.result.Version != nil {
		return d.undelete(*d.result.Version)
	}

	if err := cmp.Or(d.checkWritable(), d.checkReferenceDigest()); err != nil {
		return err
	}
	for _, r := range v.References {
		if d.state.versionAt(r.target(context)) == nil {
			return missingReference(r)
		}
	}

	d.placeMerged(v)
	d.SkipIDs = v.ID > d.highestID().ID // The origin may have assigned the following IDs too.
	return d.writeVersion(v)
}

// identifyMerged checks the ID of v, and replaces its GUID if that identifies another schema.
func (d *decision) identifyMerged(v *Version) error {
	context := ContextOf(v.Subject)
	twin := First(d.state.ByID(v.ID, context))
	withGUID := First(d.state.ByGUID(v.GUID))
	switch {
	case twin != nil && !twin.equal(&v.Schema):
		return Errorf(IDMismatch, "ID %d identifies a different schema in this registry", v.ID)
	case twin != nil:
		v.GUID = twin.GUID
	case !d.Merge.Related && d.mayHavePurged(v):
		return Errorf(IDMismatch, "ID %d may belong to a schema that this registry has permanently deleted", v.ID)
	case v.GUID == uuid.Nil, withGUID != nil && !withGUID.equal(&v.Schema):
		v.GUID = d.state.guidFor(&v.Schema)
	}
	return nil
}

// undelete makes an existing version live if a restore finds its whole subject soft-deleted.
func (d *decision) undelete(v Version) error {
	wantsLive := d.Merge.Restore && !d.Merge.Deleted
	if !wantsLive || !v.Deleted {
		return nil
	}
	if !d.Merge.NewSubject && First(d.state.NewestFirst(v.Subject, Live)) != nil {
		return nil
	}

	v.Deleted = false
	d.records = append(d.records, v.record())
	d.result = Result{Version: &v, Merged: AddedSubject}
	return cmp.Or(d.checkWritable(), d.checkReferenceDigest())
}

// placeMerged gives v an unused number, and decides whether it is soft-deleted. Such a version
// decodes and validates records, but does not become the latest without a compatibility check.
func (d *decision) placeMerged(v *Version) {
	highest := d.state.highestVersion(v.Subject)
	latest := First(d.state.NewestFirst(v.Subject, Live))

	// A dangling reference would otherwise be bound to v.
	//
	// Records contain IDs but no version numbers, so renumbering does not affect them.
	for v.Number > 0 && (d.state.versionAt(v.key()) != nil || First(d.state.Referrers(v, All)) != nil) {
		v.Number = max(v.Number, highest) + 1
	}

	respectsPurge := !d.Merge.Restore && d.mayHavePurged(v)
	divergent := highest > 0 && d.diverges(v, latest)
	v.Deleted = d.Merge.Deleted || respectsPurge || divergent

	d.result.Merged = AddedVersion
	revivesSubject := latest == nil && !v.Deleted
	if highest == 0 || revivesSubject {
		d.result.Merged = AddedSubject
	}
}

// mayHavePurged reports whether this registry may have permanently deleted the ID of v.
func (d *decision) mayHavePurged(v *Version) bool {
	context := ContextOf(v.Subject)
	return v.ID <= d.state.HighestDeletedID(context) && First(d.state.ByID(v.ID, context)) == nil
}

// diverges reports whether the existing subject of v has changed independently of the origin.
// Otherwise, the origin's compatibility checks apply. latest is nil if the subject is soft-deleted.
func (d *decision) diverges(v, latest *Version) bool {
	switch {
	case d.Merge.NewSubject:
		return v.Number != d.Version
	case latest == nil:
		return !d.Merge.Restore
	}
	return v.Number != d.Version || !slices.Contains(d.Merge.History, latest.GUID)
}
