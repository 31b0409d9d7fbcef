package widgets

import (
	"fmt"
	"regexp"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

const (
	core  = "/api/v1/namespaces/default/"
	nodes = "/api/v1/nodes"
)

// requests sends JSON to the server, and matches each response or error with a regular expression.
type requests struct {
	t      *testing.T
	client rest.Interface
}

// startWith runs a control plane whose API server has additional flags.
func startWith(t *testing.T, flags map[string]string) (*envtest.Environment, requests) {
	env := &envtest.Environment{}
	for name, value := range flags {
		env.ControlPlane.GetAPIServer().Configure().Set(name, value)
	}
	start(t, env)
	return env, newRequests(t, env.Config)
}

func newRequests(t *testing.T, config *rest.Config) requests {
	return requests{t, discovery.NewDiscoveryClientForConfigOrDie(config).RESTClient()}
}

func (r requests) get(path, want string) {
	r.t.Helper()
	eventually(r.t, func() error { return r.send(r.client.Get().AbsPath(path), want) })
}

func (r requests) create(path, body, want string) {
	r.t.Helper()
	r.write(func() *rest.Request {
		return r.client.Post().AbsPath(path).SetHeader("Content-Type", "application/json").Body([]byte(body))
	}, want)
}

func (r requests) patch(path, body, want string) {
	r.t.Helper()
	r.write(func() *rest.Request { return r.client.Patch(types.MergePatchType).AbsPath(path).Body([]byte(body)) }, want)
}

// write first waits until a dry run is admitted or denied as wanted, because kube-apiserver's admission reads caches.
func (r requests) write(request func() *rest.Request, want string) {
	r.t.Helper()
	eventually(r.t, func() error { return r.send(request().Param("dryRun", "All"), want) })
	must(r.t, r.send(request(), want))
}

// send treats an empty pattern as any success.
func (r requests) send(request *rest.Request, want string) error {
	result := request.Do(r.t.Context())
	got, _ := result.Raw()
	if err := result.Error(); want == "" {
		return err
	} else if err != nil {
		got = []byte(err.Error())
	}
	if !regexp.MustCompile(want).Match(got) {
		return fmt.Errorf("got %s, want a match for %s", got, want)
	}
	return nil
}

func object(name, spec string) string {
	return fmt.Sprintf(`{"metadata":{"name":%q},"spec":{%s}}`, name, spec)
}
