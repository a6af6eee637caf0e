//go:build cloud

package cloud

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/logging"
	"gocloud.dev/blob"
	"gocloud.dev/blob/azureblob"
	"gocloud.dev/blob/gcsblob"
	"gocloud.dev/blob/s3blob"
	"gocloud.dev/gcerrors"

	"github.com/troupe-mq/troupe/storage/objstore"
)

func init() {
	for _, scheme := range []string{s3blob.Scheme, gcsblob.Scheme, azureblob.Scheme} {
		objstore.Register(scheme, open)
	}
}

type bucket struct {
	blob *blob.Bucket
	// uploadBufferBytes is the data that the driver reads before it sends any. An upload reports
	// progress as it is read, so a buffer for the whole object would make it appear stalled.
	uploadBufferBytes int
}

// uploadBufferBytes contains the smallest upload buffer of each driver. A negative size disables
// the buffer.
var uploadBufferBytes = map[string]int{gcsblob.Scheme: -1, azureblob.Scheme: 1 << 20}

func open(ctx context.Context, u *url.URL) (objstore.Bucket, error) {
	ctx = context.WithoutCancel(ctx) // The drivers retain the context to refresh credentials.
	if u.Scheme == s3blob.Scheme {
		return openS3(ctx, u)
	}

	b, err := blob.DefaultURLMux().OpenBucketURL(ctx, u)
	if err != nil {
		return nil, err
	}
	return bucket{blob: blob.PrefixedBucket(b, keyPrefix(u)), uploadBufferBytes: uploadBufferBytes[u.Scheme]}, nil
}

// keyPrefix returns the URL's path, which gocloud.dev ignores, as a key prefix.
func keyPrefix(u *url.URL) string { return strings.TrimPrefix(strings.Trim(u.Path, "/")+"/", "/") }

// s3Bucket uploads with one PutObject request. The transfer manager that gocloud.dev uses copies
// each object twice, and a crash would abandon its multipart uploads.
type s3Bucket struct {
	bucket
	client       *s3.Client
	name, prefix string
	options      s3blob.Options
}

func openS3(ctx context.Context, u *url.URL) (objstore.Bucket, error) {
	var opener s3blob.URLOpener // receives the URL's encryption and checksum options
	configured, err := opener.OpenBucketURL(ctx, u)
	if err != nil {
		return nil, err
	}
	defer configured.Close()

	var client *s3.Client
	if !configured.As(&client) {
		return nil, errors.New("the S3 driver does not expose its client")
	}

	// The SDK's logger writes unstructured warnings to standard error for successful requests.
	client = s3.New(client.Options(), func(o *s3.Options) { o.Logger = logging.Nop{} })
	b, err := s3blob.OpenBucket(ctx, client, u.Host, &opener.Options)
	if err != nil {
		return nil, err
	}

	return s3Bucket{
		bucket:  bucket{blob: blob.PrefixedBucket(b, keyPrefix(u))},
		client:  client,
		name:    u.Host,
		prefix:  keyPrefix(u),
		options: opener.Options,
	}, nil
}

func (b s3Bucket) Put(ctx context.Context, key string, data []byte) error {
	request := &s3.PutObjectInput{
		Bucket: &b.name, Key: new(b.prefix + key), Body: newUploadBody(ctx, data),
		ServerSideEncryption: b.options.EncryptionType,
	}
	if b.options.KMSEncryptionID != "" {
		request.SSEKMSKeyId = &b.options.KMSEncryptionID
	}

	_, err := b.client.PutObject(ctx, request)
	return objstore.WrapError("write", key, err)
}

// newUploadBody returns a reader of data that reports progress. The S3 client seeks to sign and to
// retry a request.
func newUploadBody(ctx context.Context, data []byte) io.ReadSeeker {
	r := bytes.NewReader(data)
	return struct {
		io.Reader
		io.Seeker
	}{objstore.ProgressReader(ctx, r), r}
}

func (b bucket) Put(ctx context.Context, key string, data []byte) error {
	return objstore.WrapError("write", key, b.blob.Upload(ctx, key, newUploadBody(ctx, data), &blob.WriterOptions{
		ContentType:    "application/octet-stream",
		BufferSize:     b.uploadBufferBytes,
		MaxConcurrency: 1,
	}))
}

func (b bucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := b.get(ctx, key, offset, length)
	if gcerrors.Code(err) == gcerrors.NotFound {
		err = fmt.Errorf("%w: %w", objstore.ErrNotFound, err)
	}
	return data, objstore.WrapError("read", key, err)
}

func (b bucket) get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	r, err := b.blob.NewRangeReader(ctx, key, offset, length, nil)
	if err != nil {
		return nil, err
	}
	defer r.Close()

	if length, err = objstore.RangeLength(r.Size(), offset, length); err != nil {
		return nil, err
	}
	data := make([]byte, length)
	if _, err := io.ReadFull(objstore.ProgressReader(ctx, r), data); err != nil {
		return nil, err
	}
	return data, nil
}

func (b bucket) list(ctx context.Context, o *blob.ListOptions, visit func(*blob.ListObject) bool) error {
	objects := b.blob.List(o)
	for {
		object, err := objects.Next(ctx)
		if err == io.EOF {
			return nil
		}
		if err != nil || !visit(object) {
			return objstore.WrapError("list", o.Prefix, err)
		}
	}
}

func (b bucket) List(ctx context.Context, prefix string, visit func(objstore.Object) bool) error {
	return b.list(ctx, &blob.ListOptions{Prefix: prefix}, func(o *blob.ListObject) bool {
		isFolderMarker := o.Key == "" || strings.HasSuffix(o.Key, "/")
		return isFolderMarker || visit(objstore.Object{Key: o.Key, Size: o.Size})
	})
}

func (b bucket) ListDirs(ctx context.Context, prefix string) (dirs []string, err error) {
	err = b.list(ctx, &blob.ListOptions{Prefix: prefix, Delimiter: "/"}, func(o *blob.ListObject) bool {
		objstore.ReportProgress(ctx, len(o.Key))
		if o.IsDir {
			dirs = append(dirs, o.Key)
		}
		return true
	})
	return dirs, err
}

func (b bucket) Delete(ctx context.Context, key string) error {
	err := b.blob.Delete(ctx, key)
	if gcerrors.Code(err) == gcerrors.NotFound {
		return nil
	}
	return objstore.WrapError("delete", key, err)
}

func (b bucket) Close() error { return b.blob.Close() }
