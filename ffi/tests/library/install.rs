//! After an installation `pkg-config` and `find_package` really compile, link and run a program,
//! against the shared and against the static library.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::{crate_directory, library_directory, run};

/// A program that needs no store: it shows that the right header met the right library.
const PROGRAM: &str = r#"
#include <stdio.h>
#include <string.h>
#include <cairnlog.h>

int main() {
    cairn_message message = CAIRN_MESSAGE_INIT;
    cairn_error *error = nullptr;
    if (cairn_abi_check(CAIRN_ABI_VERSION) != CAIRN_STATUS_OK ||
        cairn_version_number() != CAIRN_VERSION_NUMBER ||
        strcmp(cairn_version_string(), CAIRN_VERSION_STRING) != 0) {
        return 1;
    }
    if (cairn_store_append(nullptr, &message, nullptr, &error) != CAIRN_STATUS_INVALID_ARGUMENT) {
        return 2;
    }
    printf("%s\n", cairn_error_message(error));
    cairn_error_free(error);
    return 0;
}
"#;

struct Installation {
    directory: tempfile::TempDir,
}

impl Installation {
    fn new() -> Self {
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        std::fs::write(directory.path().join("program.c"), PROGRAM).unwrap();
        let installation = Self { directory };
        // Twice: installing again must be fine.
        for _ in 0..2 {
            run(Command::new(crate_directory().join("install.sh"))
                .arg(installation.prefix())
                .arg(library_directory()));
        }
        installation
    }

    fn prefix(&self) -> PathBuf {
        self.directory.path().join("prefix")
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Returns the directory with the programs.
    fn build_with_cmake(&self) -> PathBuf {
        let build = self.file("build");
        run(Command::new("cmake")
            .arg("-S")
            .arg(self.directory.path())
            .arg("-B")
            .arg(&build)
            .arg("-DCMAKE_C_STANDARD=23")
            .arg(format!("-DCMAKE_PREFIX_PATH={}", self.prefix().display())));
        run(Command::new("cmake").arg("--build").arg(&build));
        build
    }

    /// The words `pkg-config` answers.
    fn pkg_config(&self, arguments: &[&str]) -> Vec<String> {
        let output = run(Command::new("pkg-config")
            .env("PKG_CONFIG_PATH", self.prefix().join("lib/pkgconfig"))
            .args(arguments)
            .arg("cairnlog"));
        let text = String::from_utf8(output.stdout).unwrap();
        text.split_whitespace().map(str::to_owned).collect()
    }
}

fn cc() -> Command {
    let mut compiler = Command::new("cc");
    compiler.arg("-std=c23");
    compiler
}

fn expect_greeting(program: &Path, library_path: Option<PathBuf>) {
    let mut command = Command::new(program);
    command.env_remove("LD_LIBRARY_PATH");
    if let Some(path) = library_path {
        command.env("LD_LIBRARY_PATH", path);
    }
    let output = run(&mut command);
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "the argument store is null\n");
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a static C library"
)]
fn pkg_config_compiles_links_and_runs() {
    let installation = Installation::new();
    let version = installation.pkg_config(&["--modversion"]);
    assert_eq!(version, [env!("CARGO_PKG_VERSION")]);
    let shared = installation.file("shared");
    run(cc()
        .arg(installation.file("program.c"))
        .args(installation.pkg_config(&["--cflags", "--libs"]))
        .arg("-o")
        .arg(&shared));
    expect_greeting(&shared, Some(installation.prefix().join("lib")));

    // The static library instead, with the system libraries that it needs.
    let fixed = installation.file("fixed");
    let libraries = installation
        .pkg_config(&["--cflags", "--libs", "--static"])
        .into_iter()
        .map(|word| if word == "-lcairnlog" { "-l:libcairnlog.a".to_owned() } else { word });
    run(cc().arg(installation.file("program.c")).args(libraries).arg("-o").arg(&fixed));
    expect_greeting(&fixed, None);

    // A program that needs no shared library at all.
    let whole = installation.file("whole");
    run(cc()
        .args(["-static", "-o"])
        .args([&whole, &installation.file("program.c")])
        .args(installation.pkg_config(&["--cflags", "--libs", "--static"])));
    expect_greeting(&whole, None);
}

/// The flag that hides the symbols of the static library.
const HIDING_FLAG: &str = "-Wl,--exclude-libs,libcairnlog.a";

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a library in ELF format"
)]
fn the_flag_of_the_manual_hides_the_static_library_in_a_plugin() {
    let manual = std::fs::read_to_string(crate_directory().join("../docs/reference/c.md")).unwrap();
    assert!(manual.contains(HIDING_FLAG));
    let installation = Installation::new();
    let plugin = installation.file("plugin.so");
    run(cc()
        .args(["-shared", "-fPIC", "-Dmain=greet", HIDING_FLAG, "-o"])
        .args([&plugin, &installation.file("program.c")])
        .args(installation.pkg_config(&["--cflags"]))
        .arg(installation.prefix().join("lib/libcairnlog.a"))
        .args(["-lpthread", "-lm", "-ldl"]));
    let symbols = run(Command::new("nm").args(["-D", "--defined-only"]).arg(&plugin)).stdout;
    let symbols = String::from_utf8(symbols).unwrap();
    // Some linkers add symbols of their own.
    let of_linker = ["_init", "_fini", "_edata", "_end", "__bss_start"];
    let names = symbols.lines().filter_map(|line| line.rsplit(' ').next());
    let exported: Vec<_> = names.filter(|name| !of_linker.contains(name)).take(10).collect();
    assert_eq!(exported, ["greet"]);

    let source = installation.file("host.c");
    let host = installation.file("host");
    std::fs::write(&source, "int greet();\nint main() { return greet(); }\n").unwrap();
    run(cc().arg("-o").args([&host, &source, &plugin]));
    expect_greeting(&host, None);
}

#[test]
fn find_package_compiles_links_and_runs() {
    let installation = Installation::new();
    std::fs::write(
        installation.file("CMakeLists.txt"),
        "cmake_minimum_required(VERSION 4.4)\n\
         project(program C)\n\
         find_package(cairnlog 0.1 REQUIRED)\n\
         add_executable(shared program.c)\n\
         target_link_libraries(shared PRIVATE cairnlog::cairnlog)\n\
         add_executable(fixed program.c)\n\
         target_link_libraries(fixed PRIVATE cairnlog::static)\n",
    )
    .unwrap();
    let build = installation.build_with_cmake();
    expect_greeting(&build.join("shared"), None);
    expect_greeting(&build.join("fixed"), None);
}

#[test]
fn the_small_library_stands_beside_the_full_one() {
    let installation = Installation::new();
    let prefix = installation.prefix();
    run(Command::new(crate_directory().join("install.sh"))
        .args([&prefix, &library_directory()])
        .arg("cairnlog-lite"));
    std::fs::write(
        installation.file("CMakeLists.txt"),
        "cmake_minimum_required(VERSION 4.4)\n\
         project(program C)\n\
         find_package(cairnlog REQUIRED)\n\
         find_package(cairnlog-lite 0.5 REQUIRED)\n\
         find_package(PkgConfig REQUIRED)\n\
         pkg_check_modules(LITE REQUIRED IMPORTED_TARGET cairnlog-lite)\n\
         foreach(name full shared fixed listed)\n\
         add_executable(${name} program.c)\n\
         endforeach()\n\
         target_link_libraries(full PRIVATE cairnlog::cairnlog)\n\
         target_link_libraries(shared PRIVATE cairnlog-lite::cairnlog)\n\
         target_link_libraries(fixed PRIVATE cairnlog-lite::static)\n\
         target_link_libraries(listed PRIVATE PkgConfig::LITE)\n",
    )
    .unwrap();
    let build = installation.build_with_cmake();
    for (name, is_lite) in [("full", false), ("shared", true), ("fixed", false), ("listed", true)] {
        expect_greeting(&build.join(name), None);
        let needed = run(Command::new("readelf").arg("-d").arg(build.join(name))).stdout;
        assert_eq!(String::from_utf8_lossy(&needed).contains("[libcairnlog-lite.so.0]"), is_lite);
    }
}

#[test]
fn find_package_refuses_a_version_that_does_not_fit() {
    let installation = Installation::new();
    for wanted in [concat!(env!("CARGO_PKG_VERSION"), ".1"), "0.99", "1.0", "0.1 EXACT"] {
        std::fs::write(
            installation.file("CMakeLists.txt"),
            format!(
                "cmake_minimum_required(VERSION 4.4)\n\
                 project(program C)\n\
                 find_package(cairnlog {wanted} REQUIRED)\n"
            ),
        )
        .unwrap();
        let output = Command::new("cmake")
            .arg("-S")
            .arg(installation.directory.path())
            .arg("-B")
            .arg(installation.file(&format!("build-{}", wanted.replace(' ', "-"))))
            .arg(format!("-DCMAKE_PREFIX_PATH={}", installation.prefix().display()))
            .output()
            .unwrap();
        assert!(!output.status.success(), "version {wanted} was accepted");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(text.contains("requested version"), "{text}");
    }
}

#[test]
#[cfg_attr(
    any(not(target_os = "linux"), cairnlog_portable),
    ignore = "needs Linux: a library in ELF format"
)]
fn the_links_of_the_shared_library_lead_to_it() {
    let installation = Installation::new();
    let lib = installation.prefix().join("lib");
    let file = lib.join(concat!("libcairnlog.so.", env!("CARGO_PKG_VERSION")));
    for link in ["libcairnlog.so", "libcairnlog.so.0"] {
        assert!(lib.join(link).is_symlink());
        assert_eq!(lib.join(link).canonicalize().unwrap(), file.canonicalize().unwrap());
    }
}
