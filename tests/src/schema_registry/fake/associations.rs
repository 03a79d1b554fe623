//! `/associations`, which tie topics to subjects. The fake stores their lifecycle, but does not enforce it.

use serde_json::{Value, json};

use super::content::Content;
use super::error::{Error, NO_PATH};
use super::server::Request;
use super::store::Store;

pub fn call(store: &mut Store, request: &Request, context: &str, path: &[&str]) -> Result<Value, Error> {
    let mut wanted = match path {
        [] if request.method == "POST" => return create(store, context, &request.json()),
        ["subjects", subject] => json!({"subject": store.variant().qualify(context, subject)}),
        ["resources", id] => json!({"resourceId": id}),
        ["resources", "-", name] => json!({"resourceName": name}),
        ["resources", namespace, name] => json!({"resourceNamespace": namespace, "resourceName": name}),
        _ => return Err(NO_PATH),
    };
    for name in ["resourceType", "associationType", "lifecycle"] {
        if let Some(value) = request.query.get(name) {
            wanted[name] = json!(value);
        }
    }
    let is_wanted = |association: &Value| {
        wanted.as_object().into_iter().flatten().all(|(name, value)| association[name.as_str()] == *value)
    };
    match (request.method.as_str(), path) {
        ("GET", _) => Ok(request.page(store.associations.iter().filter(|old| is_wanted(old)).cloned(), None)),
        ("DELETE", ["resources", _]) => {
            store.associations.retain(|old| !is_wanted(old));
            Ok(Value::Null)
        }
        _ => Err(NO_PATH),
    }
}

fn create(store: &mut Store, context: &str, body: &Value) -> Result<Value, Error> {
    const RESOURCE_FIELDS: [&str; 4] = ["resourceName", "resourceNamespace", "resourceId", "resourceType"];
    let mut resource = json!({"resourceType": "topic"});
    for name in RESOURCE_FIELDS {
        let value = body.get(name).or(resource.get(name)).cloned();
        resource[name] = value.ok_or(Error::new(42212, "The resource is incomplete"))?;
    }
    let mut created = Vec::new();
    for wanted in body["associations"].as_array().into_iter().flatten() {
        let subject = store.variant().qualify(context, wanted["subject"].as_str().unwrap_or_default());
        store.check_writable(&subject)?;
        store.latest(&subject).ok_or(Error::new(40907, "The subject has no live version"))?;
        let mut new = json!({
            "subject": subject,
            "associationType": wanted["associationType"].as_str().unwrap_or("value"),
            "lifecycle": wanted["lifecycle"].as_str().unwrap_or("WEAK"),
            "frozen": wanted["frozen"].as_bool().unwrap_or(false),
        });
        let mut of_resource = store.associations.iter().filter(|old| old["resourceId"] == resource["resourceId"]);
        match of_resource.find(|old| old["associationType"] == new["associationType"]) {
            Some(old) if old["subject"] == new["subject"] => continue,
            Some(_) => return Err(Error::new(40903, "The resource has another association of this type")),
            None => created.push(new.clone()),
        }
        for name in RESOURCE_FIELDS {
            new[name] = resource[name].clone();
        }
        new["guid"] = json!(Content(new.clone()).guid());
        store.associations.push(new);
    }
    if !created.is_empty() {
        resource["associations"] = Value::Array(created);
    }
    Ok(resource)
}
