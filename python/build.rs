//! Lets the linker of macOS accept the undefined symbols of Python. The interpreter provides them
//! when it loads the library. The linker of Linux accepts them without a flag.

fn main() {
    if std::env::var("CARGO_CFG_TARGET_OS").as_deref() == Ok("macos") {
        println!("cargo:rustc-cdylib-link-arg=-undefined");
        println!("cargo:rustc-cdylib-link-arg=dynamic_lookup");
    }
    println!("cargo:rerun-if-changed=build.rs");
}
