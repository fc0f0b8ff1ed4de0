//! Reads a directory of manifests as kubectl does, and reports problems by file, document and line.
//!
//! The `*.yaml`, `*.yml` and `*.json` files in the directory are read in name order. A file may contain several
//! documents, a byte order mark and `kind: List`. The reader accepts Warren's three kinds and `v1/Secret`, and warns
//! about other objects. A single error invalidates the whole directory.

mod document;
pub(crate) mod field_schema;
mod files;
mod grants;
mod node;
mod schema;
mod split;
#[cfg(test)]
mod tests;
mod text;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use warren_model::Object;

use crate::problem::{Problem, Reason, Resource};
use crate::validate::{Declared, kubernetes_only_fields, name, namespace, validate_site};
use files::Listing;
pub use files::{Depth, SkippedFile};
use node::{Location, Node};

/// The severity of a diagnostic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// None of the manifests is applied.
    Error,
    /// The manifests are applied, but a part of them is ineffective or not read.
    Warning,
}

/// An error or warning with its location in the manifests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Diagnostic {
    /// Whether this is an error or a warning.
    pub severity: Severity,
    /// The affected file or directory.
    pub file: PathBuf,
    /// The number of the document in the file, counted from 1. Documents that contain only comments are not counted.
    pub document: Option<usize>,
    /// Line of the file, counted from 1.
    pub line: Option<usize>,
    /// Column of the line, counted from 1.
    pub column: Option<usize>,
    /// The affected object, if it can be identified.
    pub resource: Option<Resource>,
    /// The field, such as `spec.federation.uplink.candidates[0].peer`, or empty for the whole object.
    pub field: String,
    /// The machine-readable reason.
    pub reason: Reason,
    /// The cause of the problem.
    pub message: String,
    /// How to fix the problem.
    pub remedy: String,
}

impl fmt::Display for Diagnostic {
    /// Writes two lines: `file:line:column: error: document n: object: field: message (Reason)` and the remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.file.display())?;
        for number in [self.line, self.column].into_iter().flatten() {
            write!(f, "{number}:")?;
        }
        f.write_str(match self.severity {
            Severity::Error => " error: ",
            Severity::Warning => " warning: ",
        })?;
        if let Some(document) = self.document {
            write!(f, "document {document}: ")?;
        }
        if let Some(resource) = &self.resource {
            write!(f, "{resource}: ")?;
        }
        if !self.field.is_empty() {
            write!(f, "{}: ", self.field)?;
        }
        write!(f, "{} ({})\n  help: {}", self.message, self.reason, self.remedy)
    }
}

/// The result of reading a manifest directory.
#[derive(Debug, Default)]
pub struct Manifests {
    /// The resources that could be parsed.
    pub declared: Declared,
    /// The errors and warnings, sorted by file and line.
    pub diagnostics: Vec<Diagnostic>,
    /// Files that look like manifests but were not read. Each has a warning in `diagnostics`.
    pub skipped: Vec<SkippedFile>,
    /// The configuration objects built from the valid resources. All have generation 1 here. `warren_control::renumber`
    /// later assigns the real generations, by comparing these objects with those in the node's database.
    objects: Vec<Object>,
    /// What grants access in the services and rooms that could not be parsed.
    salvaged: Declared,
}

impl Manifests {
    /// Whether there are no errors. Warnings are allowed.
    pub fn is_ok(&self) -> bool {
        self.diagnostics.iter().all(|d| d.severity != Severity::Error)
    }

    /// Returns the objects to apply, or all diagnostics if there is any error.
    pub fn into_objects(self) -> Result<Vec<Object>, Vec<Diagnostic>> {
        if self.is_ok() { Ok(self.objects) } else { Err(self.diagnostics) }
    }
}

/// Reads one file, or a directory without its subdirectories. Never fails: read errors become diagnostics.
pub fn read(path: &Path) -> Manifests {
    read_to_depth(path, Depth::TopLevel)
}

/// Like [`read`], optionally with subdirectories.
pub fn read_to_depth(path: &Path, depth: Depth) -> Manifests {
    let mut unreadable = Vec::new();
    let Listing { files, skipped, diagnostics } = Listing::of(path, depth).unwrap_or_else(|error| {
        unreadable.push(unreadable_file(
            path,
            format!("cannot be read: {error}"),
            "check the path and its permissions",
        ));
        Listing::default()
    });
    if files.is_empty() && unreadable.is_empty() {
        let remedy =
            "put files *.yaml, *.yml or *.json directly into it; subdirectories are read only with --recursive";
        unreadable.push(unreadable_file(path, "contains no manifests".to_owned(), remedy));
    }
    let mut texts = Vec::new();
    for file in files {
        match std::fs::read(&file) {
            Ok(bytes) => texts.push((file, bytes)),
            Err(e) => {
                unreadable.push(unreadable_file(
                    &file,
                    format!("cannot be read: {e}"),
                    "check the file and its permissions",
                ));
            }
        }
    }
    let mut manifests = parse(&texts);
    manifests.skipped = skipped;
    manifests.diagnostics.extend(unreadable.into_iter().chain(diagnostics));
    sort(&mut manifests.diagnostics);
    manifests
}

fn unreadable_file(file: &Path, message: String, remedy: &str) -> Diagnostic {
    Diagnostic {
        severity: Severity::Error,
        file: file.to_owned(),
        document: None,
        line: None,
        column: None,
        resource: None,
        field: String::new(),
        reason: Reason::UnreadableManifest,
        message,
        remedy: remedy.to_owned(),
    }
}

/// A failed `render > room.yaml` leaves an empty file, and applying it would remove the objects that it used to declare.
fn empty_path(path: &Path) -> Diagnostic {
    let remedy = "check the command that wrote it; to remove the objects that it declared, delete it";
    unreadable_file(path, "is empty: it declares no objects".to_owned(), remedy)
}

/// The file and document that declare an object.
struct Source<'a> {
    file: &'a Path,
    document: usize,
    node: Node,
}

/// Like [`read`], for file contents that are already in memory. The paths are used only in diagnostics.
pub fn parse(files: &[(PathBuf, Vec<u8>)]) -> Manifests {
    let mut manifests = Manifests::default();
    let mut sources: BTreeMap<Resource, Source<'_>> = BTreeMap::new();
    let mut faulty = BTreeSet::new();
    for (file, bytes) in files {
        let text = match text::decode(bytes) {
            Ok(text) => text,
            Err(line) => {
                let message = "is neither UTF-8 text nor UTF-16 with a byte order mark".to_owned();
                let diagnostic = unreadable_file(file, message, "save it as UTF-8");
                manifests.diagnostics.push(Diagnostic { line: Some(line), ..diagnostic });
                continue;
            }
        };
        let lines: Vec<_> = text.lines().collect();
        let mut is_empty = true;
        for (at, source_document) in split::documents(&text).into_iter().enumerate() {
            let number = at + 1;
            let mut tree = match Node::parse(&source_document.text) {
                Ok(Some(tree)) => tree,
                Ok(None) => continue,
                Err(mut e) => {
                    is_empty = false;
                    let remedy = text::explain(&mut e, &source_document.text);
                    let mut diagnostic = unreadable_file(file, e.message, remedy);
                    diagnostic.document = Some(number);
                    diagnostic.line = e.location.map(|p| p.line + source_document.line_offset);
                    diagnostic.column = e.location.map(|p| p.column);
                    manifests.diagnostics.push(diagnostic);
                    continue;
                }
            };
            tree.shift(source_document.line_offset);
            for node in document::objects(tree) {
                is_empty = false;
                let resource = document::identify(&node);
                let named = resource.clone().filter(|r| !r.name.is_empty());
                let first = named.as_ref().and_then(|r| sources.get(r));
                // If an earlier object has the same kind, namespace and name, check this one for errors and then
                // discard it.
                let mut discarded = Declared::default();
                let into = if first.is_some() { &mut discarded } else { &mut manifests.declared };
                let mut faults = document::read(&node, into);
                if let Some(resource) = named.as_ref().filter(|_| !faults.is_empty() && first.is_none()) {
                    grants::salvage(&node.to_json(), resource, &mut manifests.salvaged);
                }
                faults.extend(text::truncated_values(&node, &lines));
                match (first, named) {
                    (Some(first), _) => faults.push(duplicate_object(&node, first)),
                    (None, Some(named)) => {
                        sources.insert(named, Source { file, document: number, node });
                    }
                    (None, None) => {}
                }
                if faults.iter().any(|f| f.reason != Reason::NotRead) {
                    faulty.extend(resource.clone());
                }
                manifests.diagnostics.extend(faults.into_iter().map(|fault| Diagnostic {
                    severity: if fault.reason == Reason::NotRead { Severity::Warning } else { Severity::Error },
                    file: file.clone(),
                    document: Some(number),
                    line: Some(fault.location.line),
                    column: Some(fault.location.column),
                    resource: resource.clone(),
                    field: fault.field,
                    reason: fault.reason,
                    message: fault.message,
                    remedy: fault.remedy,
                }));
            }
        }
        if is_empty {
            manifests.diagnostics.push(empty_path(file));
        }
    }
    finish(&mut manifests, &sources, &faulty);
    manifests
}

fn duplicate_object(node: &Node, first: &Source<'_>) -> schema::Fault {
    schema::Fault {
        location: node.locate("metadata.name"),
        field: "metadata.name".to_owned(),
        reason: Reason::DuplicateObject,
        message: format!(
            "the object is also in {}, document {}, line {}",
            first.file.display(),
            first.document,
            first.node.locate("metadata.name").line
        ),
        remedy: "delete one of them, or give it another name".to_owned(),
    }
}

/// Validates and builds the objects, and adds each problem to the diagnostics with its source location.
fn finish(manifests: &mut Manifests, sources: &BTreeMap<Resource, Source<'_>>, faulty: &BTreeSet<Resource>) {
    let validated = validate_site(&manifests.declared);
    let refused: BTreeSet<_> = validated.problems.iter().map(|p| p.resource.clone()).collect();
    let is_reported = |r: &Resource| {
        let is_same =
            |o: &Resource| o.kind == r.kind && o.namespace == r.namespace && (r.name.is_empty() || o.name == r.name);
        refused.contains(r) || faulty.iter().any(is_same)
    };
    let mut diagnostics = Vec::new();
    for problem in &validated.problems {
        // Skip a problem that is only a consequence of an error in a referenced object, if that error is reported too.
        if !problem.because.as_ref().is_some_and(is_reported) {
            diagnostics.push(located(problem, sources.get(&problem.resource)));
        }
    }
    for warning in &validated.warnings {
        diagnostics
            .push(Diagnostic { severity: Severity::Warning, ..located(warning, sources.get(&warning.resource)) });
    }
    for service in &manifests.declared.services {
        for field in kubernetes_only_fields(&service.spec) {
            let this = Resource::new("MucService", namespace(&service.metadata), name(&service.metadata));
            let problem = Problem {
                field: field.to_owned(),
                reason: Reason::NotRead,
                message: "the field configures pods and has no effect outside Kubernetes".to_owned(),
                remedy: "use the flags of muc-node serve instead; only the operator reads this field".to_owned(),
                because: None,
                resource: this.clone(),
            };
            diagnostics.push(Diagnostic { severity: Severity::Warning, ..located(&problem, sources.get(&this)) });
        }
    }
    manifests.objects = crate::build::build(&validated);
    manifests.diagnostics.extend(diagnostics);
    sort(&mut manifests.diagnostics);
}

fn located(problem: &Problem, source: Option<&Source<'_>>) -> Diagnostic {
    let location = source.map(|s| s.node.locate(&problem.field));
    Diagnostic {
        severity: Severity::Error,
        file: source.map_or_default(|s| s.file.to_owned()),
        document: source.map(|s| s.document),
        line: location.map(|Location { line, .. }| line),
        column: location.map(|Location { column, .. }| column),
        resource: Some(problem.resource.clone()),
        field: problem.field.clone(),
        reason: problem.reason,
        message: problem.message.clone(),
        remedy: problem.remedy.clone(),
    }
}

fn sort(diagnostics: &mut [Diagnostic]) {
    diagnostics.sort_by(|a, b| (&a.file, a.line, a.column, &a.field).cmp(&(&b.file, b.line, b.column, &b.field)));
}
