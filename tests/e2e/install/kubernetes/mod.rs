//! Nodes as Kubernetes runs them and as a Git repository configures them.

mod git;
mod heartbeats;
mod image;
mod silences;

/// The YAML example of a page of the manual that has this text.
fn example(page: &str, with: &str) -> String {
    let page = format!("{}/docs/{page}", env!("CARGO_MANIFEST_DIR"));
    let page = std::fs::read_to_string(page).expect("readable");
    let mut blocks = page.split("```yaml\n").skip(1).filter_map(|rest| rest.split("```").next());
    blocks.find(|block| block.contains(with)).expect("the example is there").to_owned()
}
