//! Recognizes the annotations that are meant for another ingress controller than the host's.

use allotment_fields::Fields as _;
use allotment_workloads::Object;

/// An ingress controller that reads the annotations of no other in [`KNOWN`].
#[derive(Debug, PartialEq, Eq)]
struct Controller {
    name: &'static str,
    /// A part of its IngressClass's `spec.controller`. An installation can add to the default value.
    class: &'static str,
    /// The prefix of its annotations.
    prefix: &'static str,
}

const KNOWN: &[Controller] = &[
    Controller { name: "ingress-nginx", class: "ingress-nginx", prefix: "nginx.ingress.kubernetes.io/" },
    Controller { name: "Traefik", class: "traefik.io/", prefix: "traefik.ingress.kubernetes.io/" },
    Controller { name: "F5 NGINX", class: "nginx.org/", prefix: "nginx.org/" },
    Controller { name: "HAProxy", class: "haproxy.org/", prefix: "haproxy.org/" },
    Controller { name: "Kong", class: "konghq.com/", prefix: "konghq.com/" },
    Controller { name: "Contour", class: "projectcontour.io/", prefix: "projectcontour.io/" },
    Controller { name: "AWS ALB", class: "ingress.k8s.aws/", prefix: "alb.ingress.kubernetes.io/" },
];

/// The ingress controllers that can serve an object. The default stands for an unknown one, which may read anything.
#[derive(Debug, Default)]
pub(crate) struct Controllers(Vec<&'static Controller>);

impl Controllers {
    /// Returns the controllers of IngressClasses. `None` stands for a class that was not found.
    pub(crate) fn of_classes(classes: impl IntoIterator<Item = Option<Object>>) -> Self {
        let mut controllers = Vec::new();
        for class in classes {
            let value = class.as_ref().map_or("", |class| class.text("spec.controller"));
            let Some(known) = KNOWN.iter().find(|known| value.contains(known.class)) else {
                return Controllers::default();
            };
            if !controllers.contains(&known) {
                controllers.push(known);
            }
        }
        Controllers(controllers)
    }

    /// Returns whether some of these annotations are meant for another controller, and none for these.
    pub(super) fn ignores_all(&self, keys: &[&str]) -> bool {
        let is_read = |key: &&str| self.0.iter().any(|controller| key.starts_with(controller.prefix));
        keys.iter().any(|key| self.describe_foreign(key).is_some()) && !keys.iter().any(is_read)
    }

    /// Describes an annotation that is meant for another controller.
    pub(super) fn describe_foreign(&self, key: &str) -> Option<String> {
        let reader = KNOWN.iter().find(|known| key.starts_with(known.prefix))?;
        if self.0.is_empty() || self.0.contains(&reader) {
            return None;
        }
        let names: Vec<&str> = self.0.iter().map(|controller| controller.name).collect();
        let names = names.join(" or ");
        Some(format!(
            "has no effect, because it is meant for {}, and the host's ingress controller is {names}; remove it, or \
             use a setting of {names} (docs/reference/traffic.md#annotations-of-another-controller)",
            reader.name
        ))
    }
}

#[cfg(test)]
mod tests {
    use allotment_workloads::Kind;

    use super::*;
    use crate::translate::tests::object;

    #[test]
    fn forced_annotations_need_one_that_the_controller_reads() {
        let class = object(Kind::IngressClass, "spec: {controller: traefik.io/ingress-controller}");
        let traefik = Controllers::of_classes([Some(class)]);
        let for_nginx = "nginx.ingress.kubernetes.io/auth-url";

        assert!(traefik.ignores_all(&[for_nginx, "example.com/owner"]));
        assert!(!traefik.ignores_all(&[for_nginx, "traefik.ingress.kubernetes.io/router.middlewares"]));
        assert!(!traefik.ignores_all(&[]));
    }

    #[test]
    fn annotation_is_foreign_only_if_every_controller_is_known_to_ignore_it() {
        let traefik = "traefik.io/ingress-controller";
        let regex = "nginx.ingress.kubernetes.io/use-regex";
        for (values, key, is_foreign) in [
            (vec![traefik], regex, true),
            (vec![traefik], "traefik.ingress.kubernetes.io/router.tls", false),
            (vec![traefik], "ingress.kubernetes.io/ssl-redirect", false),
            (vec!["nginx.org/ingress-controller"], regex, true),
            (vec!["k8s.io/internal-ingress-nginx"], "traefik.ingress.kubernetes.io/router.tls", true),
            (vec![traefik, "k8s.io/ingress-nginx"], regex, false),
            (vec![traefik, "example.com/ingress"], regex, false),
            (vec![], regex, false),
        ] {
            let class = |value: &&str| Some(object(Kind::IngressClass, &format!("spec: {{controller: {value}}}")));
            let controllers = Controllers::of_classes(values.iter().map(class));
            assert_eq!(controllers.describe_foreign(key).is_some(), is_foreign, "{key} behind {values:?}");
        }
    }
}
