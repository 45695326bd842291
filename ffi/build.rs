//! Names the full or the small library for the dynamic linker. The number is the major half of the
//! ABI version, and changes only when a program built against an older header would break.

fn main() {
    let is_lite = env!("CARGO_PKG_NAME") == "cairnlog-lite";
    if is_lite {
        println!("cargo:rustc-cfg=cairnlog_lite");
    }
    let name = if is_lite { "cairnlog-lite" } else { "cairnlog" };
    let soname = match std::env::var("CARGO_CFG_TARGET_OS").as_deref() {
        Ok("macos") => format!("-Wl,-install_name,@rpath/lib{name}.0.dylib"),
        Ok("windows") => String::new(),
        _ => format!("-Wl,-soname,lib{name}.so.0"),
    };
    if !soname.is_empty() {
        println!("cargo:rustc-cdylib-link-arg={soname}");
    }
    println!("cargo:rerun-if-changed=Cargo.toml");
}
