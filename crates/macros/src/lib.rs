//! Attribute macros.

use proc_macro::TokenStream;
use proc_macro2::Span;
use quote::{format_ident, quote};
use syn::visit_mut::{self, VisitMut};
use syn::{
    FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, Lifetime, Receiver, ReceiverKind, ReturnType, Signature,
    TypeReference, parse_macro_input, parse_quote,
};

/// Implements a trait that `#[async_trait]` declares, and compiles much faster than `#[async_trait]` on the `impl`.
///
/// The methods of such a trait have bounds on their lifetimes. Under those bounds, rustc does not cache the proof that a
/// future is `Send`, and checks every type that the future can reach again for each method. This macro moves each body
/// to an inherent method without bounds.
///
/// The type must be defined in the current crate. The `async` methods take `self` by reference, have no generic
/// parameters, elide all lifetimes, and do not name associated types through `Self`.
///
/// ```
/// use std::task::{Context, Poll, Waker};
///
/// #[async_trait::async_trait]
/// trait Greeter: Sync {
///     async fn greet(&self, name: &str, title: Option<&str>) -> String;
/// }
///
/// struct Formal(&'static str);
///
/// #[allotment_macros::async_impl]
/// impl Greeter for Formal {
///     async fn greet(&self, name: &str, title: Option<&str>) -> String {
///         format!("{}, {} {name}", self.0, title.unwrap_or("dear"))
///     }
/// }
///
/// let greeter: &dyn Greeter = &Formal("Hello");
/// let greeting = greeter.greet("reader", None).as_mut().poll(&mut Context::from_waker(Waker::noop()));
/// assert_eq!(greeting, Poll::Ready("Hello, dear reader".to_owned()));
/// ```
#[proc_macro_attribute]
pub fn async_impl(_: TokenStream, item: TokenStream) -> TokenStream {
    let mut block = parse_macro_input!(item as ItemImpl);
    let Some(name) = block.trait_.as_ref().and_then(|(path, ..)| Some(path.segments.last()?.ident.clone())) else {
        return syn::Error::new_spanned(&block.self_ty, "expected `impl Trait for Type`").into_compile_error().into();
    };
    let mut inherent = Vec::new();
    for item in &mut block.items {
        if let ImplItem::Fn(method) = item
            && method.sig.asyncness.is_some()
        {
            inherent.extend(move_body(method, &name));
        }
    }
    let self_type = &block.self_ty;
    let (parameters, _, bounds) = block.generics.split_for_impl();
    quote!(#block impl #parameters #self_type #bounds { #(#inherent)* }).into()
}

/// Makes `method` forward its arguments. Returns two inherent methods: the original, and one that boxes its future.
fn move_body(method: &mut ImplItemFn, trait_name: &Ident) -> [ImplItemFn; 2] {
    let prefix = format!("{}_{}", trait_name.to_string().to_lowercase(), method.sig.ident);
    let body_name = format_ident!("{prefix}_body");
    let boxed_name = format_ident!("{prefix}_boxed");
    let mut body = method.clone();
    body.sig.ident = body_name.clone();
    method.attrs.clear();

    let mut arguments = Vec::new();
    for (index, input) in method.sig.inputs.iter_mut().enumerate() {
        match input {
            FnArg::Receiver(Receiver { self_token, .. }) => arguments.push(quote!(#self_token)),
            FnArg::Typed(typed) => {
                let name = format_ident!("argument{index}");
                *typed.pat = parse_quote!(#name);
                arguments.push(quote!(#name));
            }
        }
    }
    let future = Lifetime::new("'future", Span::call_site());
    return_boxed_future(&mut method.sig, &future);

    let mut boxed = method.clone();
    boxed.sig.ident = boxed_name.clone();
    name_lifetimes(&mut boxed.sig, Depth::Outermost, || future.clone());
    boxed.sig.generics = parse_quote!(<#future>);
    boxed.block = parse_quote!({ ::std::boxed::Box::pin(Self::#body_name(#(#arguments),*)) });

    // The trait gives each elided lifetime its own parameter, which outlives the future.
    let mut lifetimes = Vec::new();
    name_lifetimes(&mut method.sig, Depth::All, || {
        let lifetime = Lifetime::new(&format!("'life{}", lifetimes.len()), Span::call_site());
        lifetimes.push(lifetime.clone());
        lifetime
    });
    method.sig.generics = parse_quote!(<#(#lifetimes,)* #future>);
    method.sig.generics.where_clause = Some(parse_quote!(where #(#lifetimes: #future,)* Self: #future));
    method.block = parse_quote!({ Self::#boxed_name(#(#arguments),*) });
    [body, boxed]
}

fn return_boxed_future(signature: &mut Signature, future: &Lifetime) {
    let output = match &signature.output {
        ReturnType::Default => quote!(()),
        ReturnType::Type(_, output) => quote!(#output),
    };
    signature.asyncness = None;
    signature.output = parse_quote! {
        -> ::core::pin::Pin<::std::boxed::Box<dyn ::core::future::Future<Output = #output> + Send + #future>>
    };
}

#[derive(PartialEq)]
enum Depth {
    All,
    /// Not the lifetimes behind a reference. They outlive the reference anyway, and can be invariant.
    Outermost,
}

/// Replaces the elided lifetimes of the arguments with the results of `next`.
fn name_lifetimes(signature: &mut Signature, depth: Depth, next: impl FnMut() -> Lifetime) {
    struct Namer<F>(F, Depth);

    impl<F: FnMut() -> Lifetime> VisitMut for Namer<F> {
        fn visit_receiver_kind_mut(&mut self, receiver: &mut ReceiverKind) {
            if let ReceiverKind::Reference(_, lifetime, _) = receiver {
                lifetime.get_or_insert_with(&mut self.0);
            }
        }

        fn visit_type_reference_mut(&mut self, reference: &mut TypeReference) {
            reference.lifetime.get_or_insert_with(&mut self.0);
            if self.1 == Depth::All {
                visit_mut::visit_type_reference_mut(self, reference);
            }
        }

        fn visit_lifetime_mut(&mut self, lifetime: &mut Lifetime) {
            if lifetime.ident == "_" {
                *lifetime = self.0();
            }
        }
    }

    let mut namer = Namer(next, depth);
    signature.inputs.iter_mut().for_each(|input| namer.visit_fn_arg_mut(input));
}
