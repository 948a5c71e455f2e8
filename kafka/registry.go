package kafka

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
)

// ErrRegistry says that a schema registry does not answer, or refuses the user.
var ErrRegistry = exit.New(exit.Retryable, "the schema registry gives no schema",
	"no data is lost, and earlier commits are kept. Check {registry} and LEDGERFOLD_REGISTRY_SECRET; then run the same command again")

// Registry is a schema registry with the API of Confluent's.
type Registry struct{ client *sr.Client }

// OpenRegistry makes no request. A secret is user:password, or a token; "" is none.
func OpenRegistry(address, secret string) (*Registry, error) {
	if !strings.HasPrefix(address, "http://") && !strings.HasPrefix(address, "https://") {
		return nil, fmt.Errorf("%w: %q is no address of a registry; want one as http://registry:8081", ErrSettings, address)
	}
	options := []sr.ClientOpt{sr.URLs(address)}
	if user, password, ok := strings.Cut(secret, ":"); ok {
		options = append(options, sr.BasicAuth(user, password))
	} else if secret != "" {
		options = append(options, sr.BearerToken(secret))
	}
	client, err := sr.NewClient(options...)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSettings, err)
	}
	return &Registry{client}, nil
}

// Ping returns an ErrRegistry unless the registry answers, and accepts the secret. It asks for a schema, which a
// user may be allowed to do only for some.
func (r *Registry) Ping(ctx context.Context) error {
	_, err := r.Schema(ctx, 1)
	if refused, ok := errors.AsType[*sr.ResponseError](err); errors.Is(err, schema.ErrData) || ok && refused.StatusCode == http.StatusForbidden {
		return nil
	}
	return err
}

// Decoder returns a decoder for messages whose schemas the registry has. Its requests end with ctx.
func (r *Registry) Decoder(ctx context.Context) *schema.Decoder {
	return schema.FromRegistry(schema.Registry{
		ByID: func(id int) (schema.Text, error) { return r.Schema(ctx, id) },
		ByGUID: func(guid string) (schema.Text, error) {
			return r.fetch(ctx, guid, func() (sr.Schema, error) {
				found, err := r.client.SchemaByGUID(ctx, guid)
				return found.Schema, err
			})
		},
		Subjects: func(id int) ([]string, error) { return r.subjects(ctx, id) },
	})
}

// Schema returns a schema with those that it needs. If the registry says that it has none with the id, the error
// is schema.ErrData. All others are ErrRegistry, also those for a wrong path and for a missing reference.
func (r *Registry) Schema(ctx context.Context, id int) (schema.Text, error) {
	return r.fetch(ctx, strconv.Itoa(id), func() (sr.Schema, error) { return r.client.SchemaByID(ctx, id) })
}

func (r *Registry) fetch(ctx context.Context, name string, request func() (sr.Schema, error)) (schema.Text, error) {
	found, err := askRegistry(ctx, request)
	t := schema.Text{Type: found.Type.String(), Text: found.Schema}
	switch refused, _ := errors.AsType[*sr.ResponseError](err); {
	case refused != nil && refused.ErrorCode == sr.ErrSchemaNotFound.Code:
		return t, fmt.Errorf("%w: the registry has no schema %s", schema.ErrData, name)
	case err == nil && t.Text == "":
		err = errors.New("the reply is not that of a registry")
	case err == nil:
		err = r.addReferences(ctx, &t, found.References, make(map[string]bool))
	}
	if err != nil {
		return t, fmt.Errorf("%w %s: %w", ErrRegistry, name, err)
	}
	return t, nil
}

// subjects returns those that have a schema. There are none if the registry does not know the request, or
// does not allow it.
func (r *Registry) subjects(ctx context.Context, id int) (subjects []string, _ error) {
	reply, err := askRegistry(ctx, func() (reply []byte, err error) {
		err = r.client.Do(sr.WithParams(ctx, sr.ShowDeleted), http.MethodGet, fmt.Sprintf("/schemas/ids/%d/versions", id), nil, &reply)
		return reply, err
	})
	if refused, ok := errors.AsType[*sr.ResponseError](err); err != nil && (!ok || isBusy(refused.StatusCode)) {
		return nil, fmt.Errorf("%w %d: its subjects: %w", ErrRegistry, id, err)
	}
	var versions []sr.SubjectVersion
	_ = json.Unmarshal(reply, &versions)
	for _, v := range versions {
		subjects = append(subjects, v.Subject)
	}
	return subjects, nil
}

// askRegistry repeats a request a few times while the registry is busy.
func askRegistry[T any](ctx context.Context, request func() (T, error)) (T, error) {
	for wait := pause; ; wait *= 2 {
		found, err := request()
		refused, ok := errors.AsType[*sr.ResponseError](err)
		if !ok {
			return found, err
		}
		if !isBusy(refused.StatusCode) || wait > time.Second {
			return found, fmt.Errorf("HTTP status %d: %.200w", refused.StatusCode, err)
		}
		select {
		case <-ctx.Done():
			return found, context.Cause(ctx)
		case <-time.After(wait):
		}
	}
}

// isBusy reports whether an HTTP status says that a later request may succeed.
func isBusy(status int) bool {
	return status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
}

// addReferences adds schemas after those that they need themselves.
func (r *Registry) addReferences(ctx context.Context, t *schema.Text, references []sr.SchemaReference, known map[string]bool) error {
	for _, ref := range references {
		if known[ref.Name] {
			continue
		}
		known[ref.Name] = true
		found, err := askRegistry(ctx, func() (sr.SubjectSchema, error) { // old records need it also if it was soft-deleted
			return r.client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), ref.Subject, ref.Version)
		})
		if err != nil {
			return fmt.Errorf("it needs version %d of subject %q: %w", ref.Version, ref.Subject, err)
		}
		if err := r.addReferences(ctx, t, found.References, known); err != nil {
			return err
		}
		t.References = append(t.References, schema.Reference{Name: ref.Name, Text: found.Schema.Schema})
	}
	return nil
}
