# Converts the lines of `cargo tree --prefix depth --format '|{p}|{l}|'` to a CycloneDX SBOM.

# The crates that contain a C library and have its version after the + of their own. Scanners know the libraries by name.
def c_libraries: {
  "openssl-src": {name: "openssl", license: "Apache-2.0"},
  "rdkafka-sys": {name: "librdkafka", license: "BSD-2-Clause"},
  "tikv-jemalloc-sys": {name: "jemalloc", license: "BSD-2-Clause"},
  "zstd-sys": {name: "zstd", license: "BSD-3-Clause"}
};

def purl($type): "pkg:\($type)/\(.name)@\(.version | @uri)";

def crate:
  capture("^(?<depth>[0-9]+)[|](?<name>[^ ]+) v(?<version>[^ |]+)[^|]*[|](?<license>[^|]*)[|]")
    // error("unexpected line of cargo tree: \(.)")
  | .depth |= tonumber
  | .license |= gsub(" */ *"; " OR ")
  | .purl = purl("cargo");

def bundled:
  . as $crate
  | c_libraries[.name] // empty
  | .depth = $crate.depth + 1
  | .version = (($crate.version | capture("[+][a-z.]*(?<number>[0-9.]+)").number) // error("no version in \($crate.purl)"))
  | .purl = purl("generic");

def component:
  {type: "library", "bom-ref": .purl, name, version, purl}
  + if .license == "" then {} else {licenses: [{expression: .license}]} end;

# Maps each component to those that it uses. The parent of a line is the last line before it with a smaller depth.
def uses:
  reduce .[] as $node ({path: [], uses: {}};
    .path = .path[:$node.depth] + [$node.purl]
    | .uses[$node.purl] += []
    | if $node.depth > 0 then .uses[.path[-2]] += [$node.purl] else . end)
  | .uses;

[inputs | crate | ., bundled]
| {
  bomFormat: "CycloneDX",
  specVersion: "1.5",
  version: 1,
  metadata: {component: (.[0] | component | .type = "application")},
  components: (.[1:] | unique_by(.purl) | map(component)),
  dependencies: (uses | to_entries | map({ref: .key, dependsOn: (.value | unique)}))
}
