mod constraints;
mod verifier;
