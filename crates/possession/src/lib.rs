//! Commits to data, and proves in zero knowledge that its holder still has it.
