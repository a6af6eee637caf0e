package registry

import (
	"cmp"
	"slices"
)

func (d *decision) deleteVersion() error {
	filter := All
	if d.Version == Latest && !d.Permanent {
		filter = Live
	}

	v, err := d.state.Version(d.Subject, d.Version, filter)
	switch {
	case err != nil:
		return err
	case v.Deleted && !d.Permanent:
		return Errorf(VersionSoftDeleted,
			"Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", v.Subject, v.Number)
	case !v.Deleted && d.Permanent:
		return Errorf(VersionNotSoftDeleted,
			"Subject '%s' Version %d was not deleted first before being permanently deleted", v.Subject, v.Number)
	case d.Permanent:
		d.purge(v)
	default:
		d.records = append(d.records, v.softDeleted().record())
	}

	return d.checkDeletion(v)
}

func (d *decision) deleteSubject() error {
	all := d.state.Versions(d.Subject, All)
	live := d.state.Versions(d.Subject, Live)
	switch {
	case len(all) == 0:
		return subjectNotFound(d.Subject)
	case len(live) == 0 && !d.Permanent:
		return Errorf(SubjectSoftDeleted,
			"Subject '%s' was soft deleted. Set permanent=true to delete permanently", d.Subject)
	case len(live) > 0 && d.Permanent:
		return Errorf(SubjectNotSoftDeleted,
			"Subject '%s' was not deleted first before being permanently deleted", d.Subject)
	case d.Permanent:
		d.purge(all...)
		return d.checkDeletion(all...)
	}

	d.persistHighestID(0)
	d.purgeCleared()
	// This record replaces that of an earlier deletion, so it must also cover the soft-deleted
	// versions.
	value := deleteSubjectValue{Subject: d.Subject, Version: all[len(all)-1].Number}
	d.write(key{Type: keyDeleteSubject, Subject: d.Subject}, value)
	return d.checkDeletion(live...)
}

// checkDeletion checks that the versions may be deleted, and lists them in the result. A
// soft-deleted schema still decodes records, so its references prevent permanent deletion.
func (d *decision) checkDeletion(versions ...*Version) error {
	if err := d.checkWritable(); err != nil {
		return err
	}

	filter := Live
	if d.Permanent {
		filter = All
	}

	for _, v := range versions {
		for referrer := range d.state.Referrers(v, filter) {
			deletedTogether := d.Operation == DeleteSubject && referrer.Subject == d.Subject
			if !deletedTogether {
				return Errorf(StillReferenced, "One or more references exist to version %d of subject '%s'; "+
					"delete schema %d in the same way first", v.Number, v.Subject, referrer.ID)
			}
		}
		d.result.Deleted = append(d.result.Deleted, v.Number)
	}
	return nil
}

// purge permanently deletes versions, and the subject's other records together with its last
// version.
func (d *decision) purge(versions ...*Version) {
	d.highestPurgedID = slices.MaxFunc(versions, compareByID).ID
	d.persistHighestID(0)
	for _, v := range versions {
		d.records = append(d.records, d.state.tombstones(v.key())...)
	}

	if len(versions) == len(d.state.Versions(d.Subject, All)) {
		d.purgeCleared()
		for _, keyType := range []string{keyDeleteSubject, keyConfig, keyMode} {
			d.deleteObject(keyType)
		}
	}
}

// purgeCleared writes the tombstones that CLEAR_SUBJECT omitted. Those versions would otherwise
// return when compaction removes the DELETE_SUBJECT record that preceded it.
func (d *decision) purgeCleared() {
	pivot := object{key: key{Type: keySchema, Subject: d.Subject}}
	inSubject := func(o object) bool { return o.Type == keySchema && o.Subject == d.Subject }
	for o := range ascend(d.state.objects, pivot, inSubject) {
		d.records = append(d.records, d.state.tombstones(o.key)...)
	}
}

func (d *decision) deleteContext() error {
	var err error
	if First(d.state.inScope(d.Subject, All)) != nil {
		err = Errorf(ContextNotEmpty, "The context '%s' is not empty; permanently delete its subjects first",
			ContextName(d.Subject))
	}
	d.deleteObject(keyContext)
	return cmp.Or(err, d.checkWritable())
}
