package widgets

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
	"sigs.k8s.io/controller-runtime/pkg/webhook"
)

func TestWebhooks(t *testing.T) {
	env := &envtest.Environment{}
	install := &env.WebhookInstallOptions
	install.Paths, install.MaxTime = []string{"config/webhooks.yaml"}, timeout
	c, ctx := start(t, env), t.Context()
	server := webhook.NewServer(webhook.Options{
		Host: install.LocalServingHost, Port: install.LocalServingPort, CertDir: install.LocalServingCertDir,
	})
	runManager(t, env, ctrl.Options{WebhookServer: server}, SetupWebhooks)
	denied := func(err error, reason string) error {
		if apierrors.IsForbidden(err) && strings.Contains(err.Error(), reason) {
			return nil
		}
		return equal[any]("the result", err, reason)
	}

	// The webhook server starts, and the API server loads the configurations, in the background.
	eventually(t, func() error {
		plaid := &Widget{ObjectMeta: named("plaid"), Spec: WidgetSpec{Color: "plaid"}}
		return denied(c.Create(ctx, plaid, client.DryRunAll), "plaid is not a color")
	})
	widget := &Widget{ObjectMeta: named("one"), Spec: WidgetSpec{Size: 3}}
	must(t, c.Create(ctx, widget))
	must(t, equal("the default color", widget.Spec.Color, "green"))
	widget.Spec.Size = 2
	must(t, denied(c.Update(ctx, widget), "a Widget cannot shrink"))
	widget.Spec.Size = 4
	must(t, c.Update(ctx, widget))
}
