//! Generates the messages and the gRPC service from `proto/`, in Rust alone: no protoc is needed.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo::rerun-if-changed=proto");
    #[cfg(feature = "program")]
    {
        grpc::generate()?;
        grpc::generate_for_peers()?;
    }
    link_debug_program_at_fixed_address();
    Ok(())
}

/// Tests start the debug program many thousand times. If it is position-independent, each start relocates 400,000
/// pointers. Optimized builds stay position-independent.
fn link_debug_program_at_fixed_address() {
    let has =
        |variable: &str, value: &str| std::env::var(variable).is_ok_and(|it| it.contains(value));
    let is_dynamic = has("TARGET", "linux-gnu") && !has("CARGO_CFG_TARGET_FEATURE", "crt-static");
    if has("PROFILE", "debug") && is_dynamic {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}

#[cfg(feature = "program")]
mod grpc {
    use std::error::Error;
    use std::path::PathBuf;

    /// Generates `wire::v1`, and the descriptors that reflection gives to clients.
    pub(super) fn generate() -> Result<(), Box<dyn Error>> {
        let out = PathBuf::from(std::env::var_os("OUT_DIR").ok_or("cargo sets OUT_DIR")?);
        let descriptors = protox::compile(["log/v1/log.proto"], ["proto"])?;
        std::fs::write(out.join("descriptors.bin"), prost::Message::encode_to_vec(&descriptors))?;
        let build = tonic_prost_build::configure().bytes(".");
        Ok(build.codec_path("crate::wire::codec::BoundedCodec").compile_fds(descriptors)?)
    }

    /// Generates `wire::peers`. The nodes of a cluster trust each other, so no message is checked before it is decoded.
    pub(super) fn generate_for_peers() -> Result<(), Box<dyn Error>> {
        let mut descriptors = protox::compile(["cluster/v1/peers.proto"], ["proto"])?;
        descriptors.file.retain(|file| file.package() == "proglog.cluster.v1");
        let build = tonic_prost_build::configure().bytes(".");
        Ok(build.extern_path(".log.v1", "crate::wire::v1").compile_fds(descriptors)?)
    }
}
