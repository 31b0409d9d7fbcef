package widgets

import (
	"context"
	"errors"

	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/webhook/admission"
)

// SetupWebhooks adds the defaulting and the validating webhook to a manager.
func SetupWebhooks(mgr ctrl.Manager) error {
	return ctrl.NewWebhookManagedBy(mgr, &Widget{}).WithDefaulter(webhooks{}).WithValidator(webhooks{}).Complete()
}

type webhooks struct{}

func (webhooks) Default(_ context.Context, widget *Widget) error {
	if widget.Spec.Color == "" {
		widget.Spec.Color = "green"
	}
	return nil
}

func (webhooks) ValidateCreate(_ context.Context, widget *Widget) (admission.Warnings, error) {
	if widget.Spec.Color == "plaid" {
		return nil, errors.New("plaid is not a color")
	}
	return nil, nil
}

func (webhooks) ValidateUpdate(_ context.Context, old, widget *Widget) (admission.Warnings, error) {
	if widget.Spec.Size < old.Spec.Size {
		return nil, errors.New("a Widget cannot shrink")
	}
	return nil, nil
}

func (webhooks) ValidateDelete(context.Context, *Widget) (admission.Warnings, error) {
	return nil, nil
}
