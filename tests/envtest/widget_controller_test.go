package widgets

import (
	"errors"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"
)

func TestController(t *testing.T) {
	env := &envtest.Environment{}
	c, ctx := start(t, env), t.Context()
	options := ctrl.Options{LeaderElection: true, LeaderElectionID: "widgets", LeaderElectionNamespace: "default"}
	runManager(t, env, options, SetupController)

	rejected(t, c.Create(ctx, &Widget{ObjectMeta: named("large"), Spec: WidgetSpec{Size: 11}}), apierrors.IsInvalid)
	widget := &Widget{ObjectMeta: named("one"), Spec: WidgetSpec{Color: "red"}}
	must(t, c.Create(ctx, widget))
	must(t, equal("the default size", widget.Spec.Size, 1))

	key, config := client.ObjectKeyFromObject(widget), &corev1.ConfigMap{}
	reconciled := func(color string) func() error {
		return func() error {
			return errors.Join(
				c.Get(ctx, key, widget),
				c.Get(ctx, key, config),
				equal("the observed generation", widget.Status.ObservedGeneration, widget.Generation),
				equal("the color", config.Data["color"], color),
			)
		}
	}
	eventually(t, reconciled("red"))
	must(t, c.Patch(ctx, widget, client.RawPatch(types.MergePatchType, []byte(`{"spec":{"color":"blue"}}`))))
	eventually(t, reconciled("blue"))
	must(t, c.Delete(ctx, config))
	eventually(t, reconciled("blue"))

	must(t, c.Delete(ctx, widget))
	eventually(t, func() error { return equal("deleted", apierrors.IsNotFound(c.Get(ctx, key, widget)), true) })
	// envtest has no garbage collector.
	must(t, c.Get(ctx, key, config))
}
